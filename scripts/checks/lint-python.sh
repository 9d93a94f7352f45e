#!/usr/bin/env bash
# Runs ruff on the Python files that ruff.toml doesn't leave out, and mypy on those of them that are no tests.
#
# usage: scripts/checks/lint-python.sh VIRTUAL_ENVIRONMENT
set -euo pipefail
python=$(scripts/setup/python-env.sh "${1:?usage: lint-python.sh VIRTUAL_ENVIRONMENT}" ruff==0.17.9 \
  --constraint python/tests/requirements.txt confluent-kafka fastapi maturin mypy pyarrow pytest types-PyYAML==6.0.12.20261230)
"$python" -m ruff check --no-cache
files=$("$python" -m ruff check --show-files | grep '\.pyi\?$' | grep -v "^$(pwd -P)/python/tests/")
mypy() { tr '\n' '\0' | xargs -0 "$python" -m mypy --strict --cache-dir=/dev/null "$@"; }
# The package, and the files that use it.
package="^$(pwd -P)/\(python/\|examples/\|benches/figures/[a-z]*_roles\|scripts/soak/programs/fixed_program\)"
grep -v "$package" <<< "$files" | mypy --follow-imports=skip --explicit-package-bases
grep "$package" <<< "$files" | mypy --disable-error-code=import-untyped
