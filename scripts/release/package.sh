#!/usr/bin/env bash
# Packs the crates that can be published into target/package, and builds each from its package.
#
# usage: scripts/release/package.sh [OPTION_OF_CARGO_PACKAGE...]
set -euo pipefail
cd "$(dirname "$0")/../.."
# For a crate with `publish = false`, Cargo gives an empty list of registries.
published=$(cargo metadata --format-version 1 --no-deps | python3 -c '
import json, sys
for package in json.load(sys.stdin)["packages"]:
    if package["publish"] != []:
        print("--package=" + package["name"])')
# shellcheck disable=SC2086 # Each line is one option.
cargo package --locked $published "$@"
