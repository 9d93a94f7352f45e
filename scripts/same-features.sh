#!/usr/bin/env bash
# Checks that building or testing a package by its name asks for the same features as `cargo test` does. With other
# features, deltalake and what is below it would be compiled again.
set -euo pipefail
cd "$(dirname "$0")/.."
resolved() { cargo tree --locked --color never --prefix none --format '{p} {f}' "$@" | grep -vF "($(pwd -P)" | sed 's/ (\*)//' | sort -u; }

tested=$(resolved)
# Crates that `cargo test` doesn't build at all, such as PyO3, can't be compiled twice.
built_too() { awk 'NR == FNR { built[$1 " " $2]; next } ($1 " " $2) in built' <(echo "$tested") -; }
for package in s3mq s3mq-queue s3mq-layers s3mq-python s3mq-simulated timezones; do
  for edges in normal,build normal,build,dev; do
    others=$(resolved --package $package --edges $edges | comm -23 - <(echo "$tested") | built_too)
    [ -z "$others" ] || { printf '%s\n' "$package has other features of these; add to crates/features:" "$others" >&2; exit 1; }
  done
done
