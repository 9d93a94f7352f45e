#!/usr/bin/env bash
# Installs a wheel in a new environment outside the checkout, and runs stubtest and pytest there without cargo on the PATH.
#
# usage: scripts/checks/test-python.sh WHEEL [PYTEST_OPTION...]
set -euo pipefail
# If this were set, every Python process would compile its imports again.
unset PYTHONDONTWRITEBYTECODE
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"python$(cat "$root/.python-version")" -m venv "$work/venv"
install() { "$work/venv/bin/pip" install --quiet --disable-pip-version-check "$@"; }
install --no-index "${1:?usage: test-python.sh WHEEL [PYTEST_OPTION...]}"
cd "$work"

# Before anything else is installed: Arrow batches need no pyarrow.
PATH=$work/venv/bin python -c '
import s3mq.aio, s3mq.testing
with s3mq.testing.Store() as store, store.queue().producer() as producer, store.queue().consumer() as consumer:
    producer.send("a")
    producer.flush()
    producer.send_batch(consumer.poll_batch())
assert producer.committed == 2'

# Compiling all of them would take longer than the tests that use them.
install --no-compile --constraint "$root/python/tests/requirements.txt" mypy pyarrow pytest \
  celery eventlet fastapi flask gevent gunicorn pandas polars uvicorn
PATH=$work/venv/bin python -m mypy.stubtest s3mq._native
# The other clients of the store and of its tables.
install --no-compile --constraint "$root/scripts/requirements.txt" boto3 deltalake duckdb duckdb-extension-delta duckdb-extension-httpfs
PATH=$work/venv/bin python -B -m pytest -p no:cacheprovider "$root/python/tests" "${@:2}"
