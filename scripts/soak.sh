#!/usr/bin/env bash
# What takes too long for every change: simulation and chaos with new seeds, an hour on a cluster, Kafka with
# three brokers (needs a JDK and Maven), the proofs of `capacity` and `compare`, the cost of the code (needs valgrind), and
# what needs a build of its own, such as the image (needs root). A step that fails doesn't stop the others.
#
# usage: scripts/with-minio.sh scripts/soak.sh [FIRST_SEED [OLDER_BINARY]]
#
# OLDER_BINARY is the s3mq from which an upgrade is tried. Without it, the last release is built.
set -euo pipefail
older=${2:+$(realpath "$2")}
cd "$(dirname "$0")/.."
seed=${1:-$(date +%s)}
[[ $seed =~ ^(0|[1-9][0-9]*)$ ]] || { echo "usage: soak.sh [FIRST_SEED [OLDER_BINARY]]" >&2; exit 2; }
failed=()
step() { printf '\n== %s (%s s)\n' "$*" "$SECONDS"; "$@" || failed+=("$*"); }

python=$(scripts/python-env.sh target/venv)

# In a subshell, since the store's variables replace those of MinIO.
on_seaweedfs() (
  work=$(mktemp -d)
  trap '[ -z "${S3MQ_SEAWEEDFS_PID:-}" ] || kill -9 "$S3MQ_SEAWEEDFS_PID"; rm -rf "$work"' EXIT
  store=$(scripts/start-seaweedfs.sh "$work" "${S3MQ_SEAWEEDFS_PORT:-8333}") && eval "$store" &&
    cargo run --release -- bench --s3-backend minio --range-start 1000 --range-end 3000 --range-step 1000 \
      --seconds-to-stream 5 --quiet --raw-output --output-dir "$work/results" &&
    "$python" scripts/oracle.py "$work/results"
)

step env PROPTEST_RNG_SEED="$seed" cargo test-quick --lib
step env S3MQ_SIMULATION_SEEDS="$seed..$((seed + 3000))" cargo test-quick --tests seeds_
# CI skips some of the ignored tests. Here the slow simulations also get all the seeds that they take.
step env S3MQ_SIMULATION_SEEDS=0..200 scripts/test-ignored.sh target/venv
step env S3MQ_TEST_PYTHON="$python" cargo test-quick --test system a_round_that_is_cut_off_after_any_request -- --ignored
step cargo test-quick -p s3mq-layers -p timezones -- --include-ignored
cargo build --release -p s3mq -p timezones
step on_seaweedfs
for store in ceph versitygw; do step scripts/with-store.sh $store scripts/try-store.sh "${CARGO_TARGET_DIR:-target}/release/s3mq"; done
chaos() { step "$python" scripts/chaos.py --seed "$seed" --rounds 20 --store both "$@"; }
chaos
chaos --together
chaos --subscriptions
step "$python" scripts/timezones_year.py
step "$python" scripts/timezones_chaos.py --seed "$seed" --rounds 5
step scripts/with-minio.sh --nodes 4 "$python" scripts/cluster_soak.py
if [ -z "$older" ]; then
  step cargo install --locked --git "file://$PWD" --rev 1fa03e05 --root target/older s3mq
  older=target/older/bin/s3mq
fi
step "$python" scripts/upgrade_soak.py --seed "$seed" "$older"
step "$python" scripts/capacity_check.py
step "$python" scripts/compare_check.py
step "$python" scripts/figures.py code-cost --dry
step scripts/wheel.sh target/wheels
step env S3MQ_KILLS=50 S3MQ_SEED="$seed" scripts/test-python.sh target/wheels/*.whl -k 'killed or shop'
step env S3MQ_SHOP_ROUNDS=5 S3MQ_SHOP_STORE=minio S3MQ_SEED="$seed" scripts/test-python.sh target/wheels/*.whl -k shop
step env RUSTDOCFLAGS="-D warnings" cargo doc --release --no-deps
step scripts/semver.sh
step cargo test --release -p s3mq --lib five_hundred_workers -- --ignored
step cargo test-quick -p s3mq --lib the_rates_of_error -- --ignored --nocapture
step scripts/static.sh
step scripts/with-kafka.sh scripts/try-image.sh target/static/s3mq
step cargo test-kafka --lib kafka::
step cargo build --release --features kafka
step scripts/with-kafka.sh --brokers 3 "$python" scripts/kafka_soak.py killed frozen
step scripts/with-kafka.sh "$python" scripts/kafka_soak.py distant quota strict

[ ${#failed[@]} = 0 ] || { printf 'failed: %s\n' "${failed[@]}" >&2; exit 1; }
