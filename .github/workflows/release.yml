# Builds every release file for a tag, and keeps them as the artifact "release" of
# the run. It publishes nothing.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

jobs:
  build:
    name: ${{ matrix.name }}
    strategy:
      matrix:
        include:
          - {name: portable, debian: '13', runner: ubuntu-24.04}
          - {name: debian12-amd64, debian: '12', runner: ubuntu-24.04}
          - {name: debian13-amd64, debian: '13', runner: ubuntu-24.04}
          - {name: debian12-arm64, debian: '12', runner: ubuntu-24.04-arm}
          - {name: debian13-arm64, debian: '13', runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container:
      image: debian:${{ matrix.debian }}
      # Podman needs these privileges, and storage that is not on an overlay.
      options: --privileged --volume /var/lib/containers
    steps:
      - name: Install Git and Make
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v7
        with:
          # The version counts the commits.
          fetch-depth: 0
      - name: Compare the tag with the changelog
        run: |
          git config --global --add safe.directory "$PWD"
          version=$(scripts/version)
          if [ "$GITHUB_REF_NAME" != "v${version%+*}" ]; then
            echo "The tag is $GITHUB_REF_NAME, but CHANGELOG.md begins with ${version%+*}" >&2
            exit 1
          fi
      - name: Build the tarballs, wheels, npm packages and images
        if: matrix.name == 'portable'
        run: |
          make -j"$(nproc)" dist
          for arch in amd64 arm64; do
            make image ARCH="$arch" ENGINE=podman
            podman save -o "build/dist/marmot-image-$(scripts/version)-$arch.tar" marmot
          done
      - name: Build the Debian packages
        if: matrix.name != 'portable'
        env:
          DEBIAN: ${{ matrix.debian }}
        run: |
          make deb
          mkdir -p build/dist
          for file in ../marmot_*.deb ../marmot-nats_*.deb; do
            mv "$file" "build/dist/$(basename "$file" .deb)_debian$DEBIAN.deb"
          done
      - uses: actions/upload-artifact@v7
        with:
          name: part-${{ matrix.name }}
          path: build/dist/marmot*
          if-no-files-found: error
          retention-days: 1

  collect:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          pattern: part-*
          merge-multiple: true
          path: build/dist
      - name: Write the checksums
        run: dist/checksums build/dist
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/dist
          if-no-files-found: error
