name: CI
on:
  push:
    branches: [main]
  pull_request:

env:
  CARGO_TERM_COLOR: always

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@1.95
        with:
          components: clippy, rustfmt
      - uses: Swatinem/rust-cache@v2
      - uses: mamba-org/setup-micromamba@v2
      # Formatting, linters, the tests with MinIO, smoke benches.
      - run: .ci/run
      - name: A smoke bench on the server of docker-compose.minio.yml
        env:
          # A variable of the repository; without it, the file's own image.
          MINIO_IMAGE: ${{ vars.MINIO_IMAGE }}
          MINIO_S3_ENDPOINT: http://127.0.0.1:9000
          MINIO_S3_BUCKET: s3mq
          MINIO_S3_ACCESS_KEY: s3mqminio
          MINIO_S3_SECRET_ACCESS_KEY: s3mqminiosecret
        run: |
          docker compose -f docker-compose.minio.yml up --detach --wait
          cargo run --release -- bench --s3-backend minio --range-start 1000 --range-end 3000 --range-step 1000 --seconds-to-stream 10
      - uses: actions/upload-artifact@v4
        with:
          name: benchmark-results
          path: benchmark-results/

  # Licences, duplicate versions, advisories and sources of all dependencies, by deny.toml.
  dependencies:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check

  # The tests of the command line look into /proc, and are compiled on Linux only.
  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@1.95
      - uses: Swatinem/rust-cache@v2
      - run: cargo test-quick --locked --lib
      - run: cargo run --release -- bench --rate 1000 --seconds-to-stream 10 --assert sustained --assert lost=0
