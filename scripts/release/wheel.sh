#!/usr/bin/env bash
# Builds the wheel as `pip install .` does, and leaves it as the only one of s3mq in a directory.
#
# usage: scripts/release/wheel.sh DIR
set -euo pipefail
mkdir -p "${1:?usage: wheel.sh DIR}"
wheels=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
# At a fixed path: PyO3 is compiled again for another Python.
environment=target/wheel-venv
[ -x $environment/bin/pip ] || "python$(cat .python-version)" -m venv $environment
rm -f "$wheels"/s3mq-*.whl
scripts/setup/build-into.sh target/wheel \
  $environment/bin/pip wheel --verbose --disable-pip-version-check --no-deps --wheel-dir "$wheels" . >&2
ls "$wheels"/s3mq-*.whl
