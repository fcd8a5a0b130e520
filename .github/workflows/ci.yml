name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:13
      # The tests mount file systems and create namespaces.
      options: --privileged --init --shm-size 4g
    steps:
      - name: Install Git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - name: Build, lint and test
        run: |
          git config --global --add safe.directory "$PWD"
          .ci/run
