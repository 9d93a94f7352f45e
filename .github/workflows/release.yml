# A tag such as v1.2.3 becomes a release. It has static binaries for Linux, a binary for macOS, a
# Python wheel with each binary, and their checksums.
name: Release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, name: linux-x86_64 }
          - { runner: ubuntu-24.04-arm, name: linux-aarch64 }
          - { runner: macos-15, name: macos-aarch64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      # This binary has its OpenSSL in it. The extension uses none.
      S3MQ_WHEEL_COMMAND: target/dist/s3mq
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@1.100
      - uses: actions/setup-python@v7
        with:
          python-version: |
            3.15
            3.14
      - run: scripts/release/build.sh
      - name: Build the wheel, on an old glibc
        if: runner.os == 'Linux'
        run: |
          docker run --rm --user "$(id -u)" --volume "$PWD:/s3mq" --workdir /s3mq \
            --volume "$(rustc --print sysroot):/rust:ro" \
            --env HOME=/tmp --env CARGO_TARGET_DIR=/tmp/target --env S3MQ_WHEEL_COMMAND \
            --env MATURIN_PEP517_ARGS="--compatibility manylinux_2_28" \
            "quay.io/pypa/manylinux_2_28_$(uname -m)" \
            sh -c 'PATH=/rust/bin:/opt/python/cp314-cp314/bin:$PATH scripts/release/wheel.sh target/wheels'
      - name: Build the wheel
        if: runner.os == 'macOS'
        run: scripts/release/wheel.sh target/wheels
      - run: scripts/checks/test-python.sh target/wheels/*.whl
      - run: scripts/release/pack.sh "s3mq-$GITHUB_REF_NAME-${{ matrix.name }}"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.name }}
          path: target/dist/upload/

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes s3mq-*
