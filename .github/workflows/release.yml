name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  check:
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        # Groups and steps of .ci/full. Those of one job share their builds, and arm64 tries the database that armhf has left.
        names: [card, install, armhf arm64, reproduce, boot, orange-pi]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The build mounts and enters a Debian root of its own.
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
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/prepare
      - if: contains(matrix.names, 'card')
        # Imager 2.0.11, the oldest that the manual allows. A tag could be moved, so this names its commit.
        run: |
          git init --quiet target/rpi-imager
          git -C target/rpi-imager fetch --depth 1 https://github.com/raspberrypi/rpi-imager 2aa9677ac0800a229d5b14e1ad83f6363c5da8c4
          git -C target/rpi-imager checkout --quiet FETCH_HEAD
      - run: .ci/full ${{ matrix.names }}
        env:
          RPI_IMAGER: target/rpi-imager
  release:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The build mounts and enters a Debian root of its own.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size=2g
      volumes:
        # Nodes under test keep their data here. It should be a real file system, and not the container's overlay.
        - scratch:/tmp
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    env:
      REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      # GitHub promises only 14 GB of free disk.
      - name: Remove the runner's unused SDKs
        run: find /unused -mindepth 2 -delete
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/prepare
      - run: boards/dist target/dist
      - run: tests/package/dist target/dist
      # Signatures can be added only to a draft if releases are immutable. boards/publish ends the draft.
      - run: gh release create "$TAG" --draft --repo "$REPOSITORY" --title "hypernode $TAG" --notes-file target/dist/NOTES.md target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
