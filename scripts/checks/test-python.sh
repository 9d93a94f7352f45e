#!/usr/bin/env bash
# Installs a wheel in new environments outside the checkout, and runs stubtest and pytest there without cargo on the PATH.
#
# usage: scripts/checks/test-python.sh WHEEL [PYTEST_OPTION...]
#
# The tests run on the Python that users have. Only those that need DuckDB's Delta extension run on the Python of
# .python-version, for the reason in scripts/requirements.txt.
set -euo pipefail
# If this were set, every Python process would compile its imports again.
unset PYTHONDONTWRITEBYTECODE
USERS_PYTHON=3.15
# The exit code of pytest if the options select no test.
NO_TESTS=5

wheel=$(realpath "${1:?usage: test-python.sh WHEEL [PYTEST_OPTION...]}")
pytest_options=("${@:2}")
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# Makes $venv a new environment of this version of Python, with only the wheel in it.
new_environment() {
  venv=$work/$1
  "python$1" -m venv "$venv"
  install --no-index "$wheel"
}

install() {
  "$venv/bin/pip" install --quiet --disable-pip-version-check "$@"
}

# Runs pytest, and sets has_run_tests unless the options leave it no test.
run_pytest() {
  local status=0
  PATH=$venv/bin python -B -m pytest -p no:cacheprovider \
    -o faulthandler_timeout="${TEST_LIMIT_SECONDS:-300}" -o faulthandler_exit_on_timeout=true "${pytest_options[@]}" "$@" || status=$?
  case $status in
    0) has_run_tests=true ;;
    "$NO_TESTS") ;;
    *) exit $status ;;
  esac
}

has_run_tests=false
new_environment $USERS_PYTHON
# Before anything else is installed: Arrow batches need no pyarrow.
PATH=$venv/bin python -c '
import s3mq.aio, s3mq.testing
with s3mq.testing.Store() as store, store.queue().producer() as producer, store.queue().consumer() as consumer:
    producer.send("a")
    producer.flush()
    producer.send_batch(consumer.poll_batch())
assert producer.committed == 2'

# Compiling all of them would take longer than the tests that use them. DuckDB's version isn't in the
# file, because the linter's environment uses that file beside the older DuckDB.
install --no-compile --constraint "$root/python/tests/requirements.txt" duckdb==2.0.1 mypy pyarrow pytest \
  celery eventlet fastapi flask gevent gunicorn pandas polars uvicorn
PATH=$venv/bin python -m mypy.stubtest s3mq._native
install --no-compile --constraint "$root/scripts/requirements.txt" boto3 deltalake
run_pytest "$root/python/tests" -m 'not duckdb_delta'

new_environment "$(cat "$root/.python-version")"
install --no-compile --constraint "$root/python/tests/requirements.txt" pandas polars pyarrow pytest
install --no-compile --constraint "$root/scripts/requirements.txt" deltalake duckdb duckdb-extension-delta duckdb-extension-httpfs
run_pytest "$root/python/tests/test_rows.py" -m duckdb_delta

$has_run_tests || exit $NO_TESTS
