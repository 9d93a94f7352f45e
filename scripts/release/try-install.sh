#!/usr/bin/env bash
# Installs the last commit as users do, from its packages and from git, outside the checkout, and
# runs a bench with each. The dependencies that the checkout has compiled are reused.
set -euo pipefail
cd "$(dirname "$0")/../.."
checkout=$PWD
commit=$(git rev-parse HEAD)
package_id=$(cargo pkgid)
version=${package_id##*[#@]}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Runs a command in the checkout, with its products in the temporary directory.
build() {
  scripts/setup/build-into.sh "$work/target" "$@"
}

# Installs into the directory that the first argument names. The others go to `cargo install`.
try() {
  local root=$work/$1
  build cargo install --locked --root "$root" "${@:2}"
  "$root/bin/s3mq" --version | grep "${commit:0:12}"
  "$root/bin/s3mq" bench --s3-backend embedded --rate 1000 --seconds-to-stream 5 \
    --assert lost=0 --quiet --output-dir "$root/results"
  echo "installed from $1: $(wc -c < "$root/bin/s3mq") bytes"
}

# Cargo's own verification would compile all dependencies again, in the dev profile. Installing
# builds the packages too.
build scripts/release/package.sh --no-verify
for package in "$work"/target/package/*.crate; do
  tar --extract --file "$package" --directory "$work"
done

# The unpacked libraries stand in for those of the registry.
mkdir "$work/s3mq-$version/.cargo"
for library in "$work"/s3mq-*-"$version"; do
  name=$(basename "$library" "-$version")
  echo "patch.crates-io.$name.path = '$library'"
done > "$work/s3mq-$version/.cargo/config.toml"

try packages --path "$work/s3mq-$version"
try git --git "file://$checkout" --rev "$commit" s3mq
