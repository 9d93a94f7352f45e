# A tag v1.2.3 becomes a release with static binaries for Linux, one for macOS, a Python wheel with each, and their checksums.
name: Release
on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  binary:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, name: linux-x86_64, build: scripts/static.sh, binary: target/static/s3mq }
          - { runner: ubuntu-24.04-arm, name: linux-aarch64, build: scripts/static.sh, binary: target/static/s3mq }
          - { runner: macos-15, name: macos-aarch64, build: OPENSSL_STATIC=1 cargo build --release --locked --features kafka, binary: target/release/s3mq }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@1.95
      - run: ${{ matrix.build }}
      - name: It runs, and carries messages
        run: ${{ matrix.binary }} bench --rate 1000 --seconds-to-stream 5 --assert sustained --assert lost=0
      # The command in the wheel is that binary, which has its OpenSSL in it. The extension uses none.
      - name: Build the wheel, on an old glibc
        if: runner.os == 'Linux'
        run: |
          docker run --rm --user "$(id -u)" --volume "$PWD:/s3mq" --workdir /s3mq --volume "$(rustc --print sysroot):/rust:ro" \
            --env HOME=/tmp --env CARGO_TARGET_DIR=/tmp/target --env S3MQ_WHEEL_COMMAND=${{ matrix.binary }} \
            --env MATURIN_PEP517_ARGS="--compatibility manylinux_2_28" "quay.io/pypa/manylinux_2_28_$(uname -m)" \
            sh -c 'PATH=/rust/bin:/opt/python/cp312-cp312/bin:$PATH scripts/wheel.sh target/wheels'
      - name: Build the wheel
        if: runner.os == 'macOS'
        run: |
          if otool -L ${{ matrix.binary }} | grep -E '/(opt|usr/local)/'; then exit 1; fi
          S3MQ_WHEEL_COMMAND=${{ matrix.binary }} scripts/wheel.sh target/wheels
      - name: Test the wheel
        run: scripts/test-python.sh target/wheels/*.whl
      - name: Pack it with its licence
        run: |
          name=s3mq-${{ github.ref_name }}-${{ matrix.name }}
          mkdir "$name"
          cp ${{ matrix.binary }} LICENSE README.md "$name"
          tar --create --gzip --file "$name.tar.gz" "$name"
          shasum --algorithm 256 "$name.tar.gz" > "$name.tar.gz.sha256"
          mv target/wheels/*.whl .
          for wheel in s3mq-*.whl; do shasum --algorithm 256 "$wheel" > "$wheel.sha256"; done
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "${{ github.ref_name }}" --verify-tag --generate-notes || true
          gh release upload "${{ github.ref_name }}" s3mq-*.tar.gz s3mq-*.whl s3mq-*.sha256
