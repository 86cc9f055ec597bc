# Publishes a release for a tag such as `v0.1.4`: packages with their checksums, and a container image.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  IMAGE: ghcr.io/${{ github.repository }}:${{ github.ref_name }}

jobs:
  packages:
    name: packages on ${{ matrix.os }}
    strategy:
      matrix:
        # A binary needs the glibc that it was linked against, or a later one. Ubuntu 22.04 has glibc 2.35.
        include:
          - os: ubuntu-latest
            container: ubuntu:22.04
          - os: ubuntu-24.04-arm
            container: ubuntu:22.04
          - os: macos-latest
    runs-on: ${{ matrix.os }}
    container: ${{ matrix.container }}
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    steps:
      - name: Install the build tools in the container
        if: matrix.container
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends build-essential ca-certificates curl git
          curl --proto '=https' --tlsv1.2 --silent --show-error --fail https://sh.rustup.rs |
            sh -s -- -y --profile minimal --no-modify-path
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - uses: actions/checkout@v7
      - run: rustup update stable --no-self-update
      - name: The tag is the version of the program
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid -p gossip-agent | sed 's/.*[#@]//')"
      - run: cargo install cargo-deb --locked --debug
        if: runner.os == 'Linux'
      - run: gossip-agent/packaging/build
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.os }}
          path: |
            dist/*.tar.gz
            dist/*.deb
          if-no-files-found: error

  image:
    name: image on ${{ matrix.os }}
    strategy:
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
      - run: docker build -f gossip-agent/packaging/Containerfile -t "${IMAGE,,}-$(uname -m)" .
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
        env:
          GITHUB_TOKEN: ${{ github.token }}
      - run: docker push "${IMAGE,,}-$(uname -m)"

  publish:
    needs: [packages, image]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: sha256sum -- *.tar.gz *.deb | tee SHA256SUMS
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - name: One name for the images of both processors
        run: docker buildx imagetools create --tag "${IMAGE,,}" "${IMAGE,,}-x86_64" "${IMAGE,,}-aarch64"
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes -- *
