#!/usr/bin/env bash
# The checks that take too long for every change. All of them together take hours.
#
# usage: scripts/soak/run.sh [STEP...]     runs all steps, or only these
#
# SOAK_SEED is the first seed; without it, each run draws new cases. SOAK_OLDER_BINARY is the s3mq
# from which an upgrade is tried; without it, the last release is built.
set -euo pipefail

LAST_RELEASE=8fa37ef5
STEP_LIMIT_SECONDS=${STEP_LIMIT_SECONDS:-10800}
# One test may run thousands of seeds.
export TEST_LIMIT_SECONDS=${TEST_LIMIT_SECONDS:-$STEP_LIMIT_SECONDS}

all_steps() {
  step cargo-test      # plain `cargo test`, which compiles the dependencies again
  step properties      # the property tests, with new cases
  step histories       # the queue's generated histories, with new seeds
  step simulation      # the simulations among the unit tests, with new seeds
  step generators      # generated sequences of whole commands, with new seeds
  step test-ignored    # the ignored tests, with those that CI skips
  step test-long       # the tests that take minutes each
  step test-examples   # the tests of the example of time zones
  step seaweedfs       # a bench on SeaweedFS, whose figures are recomputed
  step ceph            # the main uses on Ceph
  step versitygw       # the main uses on versitygw; needs Go
  step chaos           # 20 rounds of faults and kills
  step chaos-together  # the same with group commit
  step chaos-subscribe # the same with subscriptions
  step timezones       # the example of time zones, against Python and through kills
  step cluster         # an hour on four nodes of MinIO
  step upgrade         # a running queue is upgraded from the last release
  step capacity        # `capacity` finds a known limit
  step fit             # a fitted commit interval is confirmed, holds and is nearly the cheapest
  step compare         # `compare` finds the differences that there are, and no others
  step benchmark       # one run of what `cargo bench` times
  step code-cost       # a message takes no more instructions or allocations than are stored
  step calibrations    # the bench measures known delays, and Kafka as its own tools do
  step python          # Python services through 50 kills, and the example of a shop
  step python-shop     # five rounds of that example on MinIO
  step programs        # programs with the calls of a report get the figures of its bench
  step image           # the main commands in the contents of the container image; needs root or sudo
  step kafka           # Kafka's unit tests, and all tests on a broker
  step kafka-failures  # three brokers, which are killed or frozen
  step kafka-rules     # a broker that is far away, has a quota or is strict
  step install         # s3mq installs from its packages and from git
  step packages        # each package builds on its own
}

step_cargo-test() {
  cargo test --no-fail-fast
  cargo test --no-fail-fast --test simulated --test histories
}

step_properties() {
  PROPTEST_RNG_SEED=$SOAK_SEED cargo test-quick --lib
}

step_histories() {
  run_seeds 3000 --test histories
}

step_simulation() {
  run_seeds 3000 --lib
  # These tests use up to 12 seeds each, but their names don't begin with `seeds_`.
  S3MQ_SIMULATION_SEEDS=$SOAK_SEED..$((SOAK_SEED + 12)) cargo test-quick --lib simulation::cases::
}

step_generators() {
  # A seed runs dozens of whole commands.
  S3MQ_SIMULATION_SEEDS=$SOAK_SEED..$((SOAK_SEED + 60)) cargo test-quick --test simulated seeds_
}

# Runs the given number of seeds, half on each of two processors. Other arguments go to Cargo.
run_seeds() {
  local middle=$((SOAK_SEED + $1 / 2)) end=$((SOAK_SEED + $1))
  cargo test-quick --no-run "${@:2}"
  printf '%s\n' "$SOAK_SEED..$middle" "$middle..$end" |
    xargs -P 2 -I {} env S3MQ_SIMULATION_SEEDS={} cargo test-quick --no-fail-fast "${@:2}" seeds_
}

step_test-ignored() {
  use_minio
  # The slow simulations take at most this many seeds.
  S3MQ_SIMULATION_SEEDS=0..200 scripts/checks/test-ignored.sh target/venv
}

step_test-long() {
  use_minio
  use_python
  cargo test-quick --test system a_round_that_is_cut_off_after_any_request -- --ignored
  cargo test-quick -p s3mq --lib -- --ignored --nocapture five_hundred_workers the_rates_of_error
  cargo test-quick --test simulated -- --ignored --nocapture the_rates_of_error
}

step_test-examples() {
  use_minio
  cargo test-quick --no-fail-fast -p timezones -- --include-ignored
}

step_seaweedfs() {
  use_python
  build_release
  scripts/servers/with-store.sh seaweedfs "$s3mq" bench --s3-backend minio \
    --range-start 1000 --range-end 3000 --range-step 1000 --duration 5s \
    --quiet --raw-output --output-dir "$work/results"
  python scripts/oracle.py "$work/results"
}

step_ceph() {
  scripts/setup/packages.sh ceph-mon ceph-osd radosgw
  build_release
  scripts/servers/with-store.sh ceph scripts/trials/try-store.sh "$s3mq"
}

step_versitygw() {
  build_release
  scripts/servers/with-store.sh versitygw scripts/trials/try-store.sh "$s3mq"
}

step_chaos() {
  use_minio
  use_python
  build_release
  python -m scripts.chaos.chaos --binary "$s3mq" --seed "$SOAK_SEED" --rounds 20 --store both "$@"
}

step_chaos-together() {
  step_chaos --together
}

step_chaos-subscribe() {
  step_chaos --subscriptions
}

step_timezones() {
  use_minio
  use_python
  build_release -p s3mq -p timezones
  local timezones=$binaries/release/timezones
  python -m scripts.soak.timezones_year --binary "$timezones"
  python -m scripts.soak.timezones_chaos --binary "$timezones" --seed "$SOAK_SEED" --rounds 5
}

step_cluster() {
  scripts/setup/packages.sh iproute2
  build_release
  scripts/with-minio.sh --nodes 4 python3 -m scripts.soak.cluster_soak --binary "$s3mq"
}

step_upgrade() {
  use_minio
  build_release
  if [ -z "$SOAK_OLDER_BINARY" ]; then
    cargo install --locked --git "file://$PWD" --rev $LAST_RELEASE --root target/older s3mq
    SOAK_OLDER_BINARY=target/older/bin/s3mq
  fi
  python3 -m scripts.soak.upgrade_soak --binary "$s3mq" --seed "$SOAK_SEED" "$SOAK_OLDER_BINARY"
}

step_capacity() {
  use_python
  build_release
  python -m scripts.soak.capacity_check --binary "$s3mq"
}

step_fit() {
  build_release -p s3mq-simulated
  python3 -m scripts.soak.fit_check --binary "$binaries/release/s3mq-simulated" --seed "$SOAK_SEED"
}

step_compare() {
  use_python
  build_release
  python -m scripts.soak.compare_check --binary "$s3mq"
}

step_benchmark() {
  cargo test-quick --bench calls
}

step_code-cost() {
  scripts/setup/packages.sh valgrind
  build_release -p s3mq -p s3mq-calls
  python3 -m benches.figures --binary "$s3mq" code-cost copies --dry
}

step_calibrations() {
  scripts/setup/packages.sh iproute2
  build_with_kafka
  use_python
  python -m benches.figures --binary "$s3mq" calibration kafka kafka-bytes fleet java-client capacity-kafka
}

step_python() {
  use_minio
  build_wheel
  S3MQ_SEED=$SOAK_SEED S3MQ_KILLS=50 \
    scripts/checks/test-python.sh "$shared"/wheel/*.whl -k 'killed or shop'
}

step_python-shop() {
  use_minio
  build_wheel
  S3MQ_SEED=$SOAK_SEED S3MQ_SHOP_ROUNDS=5 S3MQ_SHOP_STORE=minio \
    scripts/checks/test-python.sh "$shared"/wheel/*.whl -k shop
}

step_programs() {
  build_release
  cargo build --release --example fixed_program
  build_wheel
  use_python
  python -m venv "$work/venv"
  "$work/venv/bin/pip" install --quiet --no-index "$shared"/wheel/*.whl
  "$work/venv/bin/python" -m scripts.soak.programs --binary "$s3mq"
}

step_image() {
  use_minio
  scripts/setup/packages.sh libssl-dev zlib1g-dev maven
  scripts/release/static.sh
  scripts/with-kafka.sh scripts/release/try-image.sh target/static/s3mq
}

step_kafka() {
  use_minio
  scripts/setup/packages.sh libssl-dev maven
  use_python
  cargo test-quick --features kafka --lib kafka::
  cargo test-quick --features kafka --test system --no-run
  scripts/with-kafka.sh cargo test-quick --features kafka --test system kafka:: -- --include-ignored --test-threads 1
}

step_kafka-failures() {
  build_with_kafka
  scripts/with-kafka.sh --brokers 3 python3 -m benches.kafka_soak --binary "$s3mq" killed frozen
}

step_kafka-rules() {
  build_with_kafka
  scripts/with-kafka.sh python3 -m benches.kafka_soak --binary "$s3mq" distant quota strict
}

step_install() {
  scripts/release/try-install.sh
}

step_packages() {
  # A package doesn't have the workspace's profile.
  CARGO_PROFILE_DEV_DEBUG=false scripts/release/package.sh
}

build_release() {
  scripts/setup/build-into.sh "$binaries" cargo build --release "$@"
}

build_with_kafka() {
  scripts/setup/packages.sh libssl-dev maven
  build_release --features kafka
}

# Builds the wheel into $shared/wheel, unless an earlier step has.
build_wheel() {
  if [ ! -d "$shared/wheel" ]; then
    scripts/setup/packages.sh libssl-dev
    scripts/release/wheel.sh "$shared/wheel"
  fi
}

export SOAK_SEED=${SOAK_SEED:-$(date +%s)}
if ! [[ $SOAK_SEED =~ ^(0|[1-9][0-9]*)$ ]]; then
  echo "error: SOAK_SEED is '$SOAK_SEED'; give a whole number" >&2
  exit 2
fi
if [ $# = 0 ] || [[ $1 != -* ]]; then
  echo "To repeat this run, set SOAK_SEED=$SOAK_SEED."
fi
export SOAK_OLDER_BINARY=${SOAK_OLDER_BINARY:+$(realpath --canonicalize-missing "$SOAK_OLDER_BINARY")}
if [ -n "$SOAK_OLDER_BINARY" ] && ! [[ -f $SOAK_OLDER_BINARY && -x $SOAK_OLDER_BINARY ]]; then
  echo "error: SOAK_OLDER_BINARY is '$SOAK_OLDER_BINARY', which isn't a program; give the path of an older s3mq" >&2
  exit 2
fi

SELF=$(realpath "$0")
cd "$(dirname "$SELF")/../.."
binaries=$PWD/target/soak
s3mq=$binaries/release/s3mq
source scripts/steps.sh
run_steps "$@"
