# Publish the book on GitHub Pages. The book shows the solutions, so this runs only when someone starts
# it by hand; docs/teachers.md has the steps.
name: Book

on:
  workflow_dispatch:

permissions: {}

# One publication at a time, so that an older book never replaces a newer one.
concurrency:
  group: book
  cancel-in-progress: false

jobs:
  build:
    runs-on: ubuntu-24.04
    container: debian:13
    timeout-minutes: 30
    # This job installs and runs other people's packages, so it may not publish.
    permissions:
      contents: read
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make book
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/book/html

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write # proves to Pages which branch the book comes from
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
