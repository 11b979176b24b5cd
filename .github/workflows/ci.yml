name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests make network namespaces, and install Debian's packages.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size=2g
      volumes:
        # Nodes under test keep their data here. It should be a real file system, and not the container's overlay.
        - scratch:/tmp
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    steps:
      # GitHub promises only 14 GB of free disk.
      - name: Remove the runner's unused SDKs
        run: find /unused -mindepth 2 -delete
      - uses: actions/checkout@v7
        with:
          # The tests build the newest release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/prepare
      - run: .ci/run
