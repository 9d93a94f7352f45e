#!/usr/bin/env bash
# Checks with cargo-semver-checks that a program written against a release still compiles.
#
# usage: scripts/release/semver.sh RELEASE
set -euo pipefail
cd "$(dirname "$0")/../.."
release=${1:?usage: semver.sh RELEASE}
crates=(s3mq s3mq-clock s3mq-limits s3mq-queue s3mq-server s3mq-system)
# Releases before a9120da lack this crate.
[ -z "$(git ls-tree "$release" crates/rows)" ] || crates+=(s3mq-rows)

version=0.51.0
root=${XDG_CACHE_HOME:-$HOME/.cache}/s3mq/cargo-semver-checks-$version
tool=$root/bin/cargo-semver-checks
# Optimizing it would take longer than it runs.
[ -x "$tool" ] || CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
  cargo install --locked --root "$root" "cargo-semver-checks@$version"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/release" "$work/old" "$work/new"
git archive "$release" | tar -x -C "$work/release"

# The tool would check all dependencies anew for each crate and version. With today's profile and target directory, rustdoc
# reuses what clippy has checked. Only rustdoc gets RUSTC_BOOTSTRAP: build scripts that see it change would run again.
{ git show "$release:Cargo.toml" | sed '/^\[profile/,$d'; sed -n '/^\[profile/,$p' Cargo.toml; } > "$work/release/Cargo.toml"
target=$(cargo metadata --format-version=1 --no-deps | python3 -c 'import json, sys; print(json.load(sys.stdin)["target_directory"])')
cat > "$work/rustdoc" << 'END'
#!/bin/sh
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow
END
chmod +x "$work/rustdoc"
describe() {
  # Cargo takes a crate without its page for undocumented.
  for crate in "${crates[@]}"; do rm -f "$target/doc/${crate//-/_}/index.html"; done
  RUSTDOC=$work/rustdoc cargo doc --release --no-deps --lib --manifest-path "$1/Cargo.toml" --target-dir "$target"
  mv "$target"/doc/s3mq*.json "$2"
}
describe "$work/release" "$work/old"
describe . "$work/new"

status=0
for crate in "${crates[@]}"; do
  echo "== $crate"
  "$tool" semver-checks --release-type minor \
    --baseline-rustdoc "$work/old/${crate//-/_}.json" --current-rustdoc "$work/new/${crate//-/_}.json" || status=1
done
exit $status
