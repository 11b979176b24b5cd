name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The build mounts and enters a Debian root of its own.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    env:
      REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/prepare
      - run: boards/dist target/dist
      - run: tests/package/dist target/dist
      - run: gh release create "$TAG" --repo "$REPOSITORY" --title "hypernode $TAG" --notes-file target/dist/NOTES.md target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
