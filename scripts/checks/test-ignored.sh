#!/usr/bin/env bash
# Runs the tests that `cargo test-quick` ignores, with Python and the other programs that they need.
#
# usage: scripts/with-minio.sh scripts/checks/test-ignored.sh VIRTUAL_ENVIRONMENT [FILTER...]
set -euo pipefail
# If this were set, every Python process would compile its imports again.
unset PYTHONDONTWRITEBYTECODE
S3MQ_TEST_PYTHON=$(scripts/setup/python-env.sh "${1:?usage: test-ignored.sh VIRTUAL_ENVIRONMENT [FILTER...]}")
export S3MQ_TEST_PYTHON
for name in mc promtool; do
  program=$(scripts/setup/program.sh $name)
  PATH=$(dirname "$program"):$PATH
done

# These take minutes, and are left to the soak.
arguments=(--ignored --skip five_hundred_workers --skip the_rates_of_error --skip a_round_that_is_cut_off_after_any_request
  "${@:2}")
# Privileges can't be installed.
skip() { echo "NOT RUN: the tests named *$1*, which need ${2:-root}" >&2; arguments+=(--skip "$1"); }
grep -qs '^0\{31\}1 ' /proc/net/if_inet6 || skip an_ipv6_address IPv6
unshare --fork --pid --mount-proc true 2> /dev/null || skip in_a_namespace
[ -w /sys/fs/cgroup/memory/tasks ] || { [ -w /sys/fs/cgroup ] && grep -qsw memory /sys/fs/cgroup/cgroup.subtree_control; } ||
  skip in_a_control_group

# Fewer at once than of the other tests: MinIO and Python keep the processors busy.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-4}
# Some tests run the examples, which `--tests` doesn't build.
cargo test-quick --no-run
cargo test-quick --no-fail-fast --tests -- "${arguments[@]}"
cargo test-simulated --no-fail-fast -- "${arguments[@]}"
cargo test-quick --test system -- "${arguments[@]}"
