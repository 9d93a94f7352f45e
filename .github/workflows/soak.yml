# What takes too long for every change.
name: Soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@1.95
        with:
          components: clippy
      - uses: Swatinem/rust-cache@v2
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update -q && sudo apt-get install -qy valgrind
      # The cluster of four nodes runs in a user namespace, which Ubuntu restricts.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: scripts/with-minio.sh scripts/soak.sh
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failed-rounds
          path: |
            /tmp/s3mq-chaos-*
            /tmp/s3mq-soak-*

  install:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@1.95
      - run: scripts/try-install.sh
      - name: Each package builds on its own
        run: cargo package --workspace --exclude s3mq-python --locked
        env:
          CARGO_PROFILE_DEV_DEBUG: "false"
