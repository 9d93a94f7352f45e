# The checks that take too long for every change, with a job for each step.
name: Soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "steps=$(scripts/soak/run.sh --list | jq -Rcn '[inputs]')" >> "$GITHUB_OUTPUT"

  soak:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
        exclude:
          - step: code-cost
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          # Some steps build the last release.
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@1.100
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
      - run: scripts/soak/run.sh ${{ matrix.step }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-${{ matrix.step }}
          path: |
            /tmp/s3mq-chaos-*
            /tmp/s3mq-soak-*
            /tmp/s3mq-upgrade-*
            /tmp/timezones-*

  # The stored counts of instructions hold only for one compiler and one C library.
  code-cost:
    runs-on: ubuntu-24.04
    container: rust:1.100.1-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
      - run: scripts/soak/run.sh code-cost

  install-on-macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@1.100
      - run: scripts/release/try-install.sh
