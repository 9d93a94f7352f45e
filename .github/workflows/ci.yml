name: CI
on:
  push:
    branches: [main]
  pull_request:

env:
  CARGO_TERM_COLOR: always

jobs:
  # The steps of .ci/run, in parallel. Its step `workflow` checks that none is missing here.
  checks:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: lint
            steps: format pages workflow features lint-python clippy rustdoc
          - name: tests
            steps: build test test-system
          - name: simulations
            steps: test-simulated
          - name: ignored-tests
            steps: programs test-ignored
          - name: smoke
            steps: programs smoke manual chaos
          - name: kafka
            steps: programs build-kafka test-kafka smoke-kafka test-python
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@1.100
        with:
          components: clippy, rustfmt
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - uses: mamba-org/setup-micromamba@v3
      - uses: actions/setup-python@v7
        with:
          python-version: |
            3.15
            3.14
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - run: scripts/setup/user-namespaces.sh
      - run: .ci/run ${{ matrix.steps }}
      - name: Start the server of docker-compose.minio.yml
        if: matrix.name == 'smoke'
        env:
          # A variable of the repository; without it, the file's own image.
          MINIO_IMAGE: ${{ vars.MINIO_IMAGE }}
        run: docker compose --file docker-compose.minio.yml up --detach --wait
      - name: Try the main uses on that server
        if: matrix.name == 'smoke'
        env:
          MINIO_S3_ENDPOINT: http://127.0.0.1:9000
          MINIO_S3_BUCKET: s3mq
          MINIO_S3_ACCESS_KEY: s3mqminio
          MINIO_S3_SECRET_ACCESS_KEY: s3mqminiosecret
        run: scripts/trials/try-store.sh target/quick/release/s3mq

  # The licences, advisories and sources of all dependencies, by deny.toml.
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@1.100
      - uses: mamba-org/setup-micromamba@v3
      - run: scripts/checks/dependencies.sh

  # The tests of commands look into /proc, so macOS runs only the unit tests and a bench.
  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@1.100
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked --lib
      - run: cargo run --locked -- bench --rate 1000 --duration 10s --assert lost=0
