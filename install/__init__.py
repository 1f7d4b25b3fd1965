"""What sets the course up and starts it. It runs before anything is installed."""
