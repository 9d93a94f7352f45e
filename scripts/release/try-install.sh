#!/usr/bin/env bash
# Installs the last commit as users do, from its packages and from git, outside the checkout, and runs a bench with each.
# The dependencies that the checkout has compiled are reused.
set -euo pipefail
cd "$(dirname "$0")/../.."
checkout=$PWD commit=$(git rev-parse HEAD) id=$(cargo pkgid)
version=${id##*[#@]}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
CARGO_BUILD_BUILD_DIR=$(cargo metadata --format-version 1 --no-deps |
  python3 -c 'import json, sys; print(json.load(sys.stdin)["build_directory"])')
export CARGO_BUILD_BUILD_DIR CARGO_TARGET_DIR=$work/target

try() {
  cargo install --locked --root "$work/$1" "${@:2}"
  "$work/$1/bin/s3mq" --version | grep "${commit:0:12}"
  "$work/$1/bin/s3mq" bench --s3-backend embedded --rate 1000 --seconds-to-stream 5 --assert lost=0 --quiet --output-dir "$1/results"
  echo "installed from $1: $(wc -c < "$work/$1/bin/s3mq") bytes"
}

# Cargo's own verification would compile all dependencies again, in the dev profile. Installing builds the packages too.
scripts/release/package.sh --no-verify
cd "$work"
for package in target/package/*.crate; do tar --extract --file "$package"; done
# The unpacked libraries stand in for those of the registry.
mkdir "s3mq-$version/.cargo"
for library in s3mq-*-"$version"; do
  echo "patch.crates-io.${library%-"$version"}.path = '$work/$library'"
done > "s3mq-$version/.cargo/config.toml"

try packages --path "s3mq-$version"
try git --git "file://$checkout" --rev "$commit" s3mq
