#!/usr/bin/env bash
# Makes a virtual environment with what the tests and the scripts import, and prints the path of its Python.
#
# usage: export S3MQ_TEST_PYTHON=$(scripts/setup/python-env.sh DIR [PACKAGE...])
set -euo pipefail
dir=${1:?usage: python-env.sh DIR [PACKAGE...]}
if [ ! -x "$dir/bin/pip" ]; then
  "python$(cat "$(dirname "$0")/../../.python-version")" -m venv "$dir"
fi
# Few of the modules are ever imported, and Python compiles those then.
"$dir/bin/pip" install --quiet --disable-pip-version-check --no-compile \
  --requirement "$(dirname "$0")/../requirements.txt" "${@:2}" >&2
echo "$(cd "$dir" && pwd)/bin/python"
