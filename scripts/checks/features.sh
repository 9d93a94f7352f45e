#!/usr/bin/env bash
# Checks the features that our packages ask of their dependencies. crates/features explains them.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Prints each dependency from outside the checkout, with its features.
resolved() {
  cargo tree --locked --color never --prefix none --format '{p} {f}' "$@" |
    grep -vF "($(pwd -P)" | sed 's/ (\*)//' | sort -u
}

tested=$(resolved)

# Crates that `cargo test` doesn't build at all, such as PyO3, can't be compiled twice.
keep_those_that_tests_build() {
  awk 'NR == FNR { built[$1 " " $2]; next } ($1 " " $2) in built' <(echo "$tested") -
}

# With other features than those of `cargo test`, deltalake would be compiled again.
check_same_features() {
  local package=$1 edges=$2 others
  others=$(resolved --package "$package" --edges "$edges" |
    comm -23 - <(echo "$tested") | keep_those_that_tests_build)
  if [ -n "$others" ]; then
    printf '%s\n' "$package has other features of these; add to crates/features:" "$others" >&2
    exit 1
  fi
}

for package in s3mq s3mq-calls s3mq-python s3mq-simulated timezones; do
  check_same_features $package normal,build
  check_same_features $package normal,build,dev
done
check_same_features s3mq-queue normal,build,dev

of_the_library=$(resolved --package s3mq-queue --edges normal)
if grep -E '^tokio .*test-util|^hyper(-util)? .*server' <<< "$of_the_library" >&2; then
  echo "users of s3mq-queue get the features above; ask for them in another crate" >&2
  exit 1
fi
