# Lint and unit tests, and beside them all tests on real clusters. Each job runs in a container of Debian.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A new push ends the run for the push before it.
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  unit:
    runs-on: ubuntu-24.04
    container: debian:13
    timeout-minutes: 30
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v5
      - run: make lint
      - run: .venv/bin/pytest --numprocesses 2

  live:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # One after the other, the parts would take hours. tests/parts.py lists them.
    strategy:
      fail-fast: false
      matrix:
        part: [lengthy, chapters, lessons, incidents, term, grades, faults, drills, audit, kept, branches, machine, browser, labs]
    env:
      REQUIRE_LABS: 1
      PART: ${{ matrix.part }}
    container:
      image: debian:13
      # A lab makes namespaces, mounts and control groups.
      options: --privileged --cgroupns host
      # The nodes' disks are overlays, which cannot lie on the overlay of a container.
      volumes:
        - /sys/fs/cgroup:/sys/fs/cgroup
        - halab-state:/var/lib/halab
        - halab-cache:/var/cache/halab
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v5
      - run: make test
        if: matrix.part == 'lengthy'
      - run: make test-all
