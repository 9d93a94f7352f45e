#!/usr/bin/env bash
# Checks the dependencies by deny.toml. The check of advisories downloads their database from GitHub.
#
# usage: scripts/checks/dependencies.sh [advisories|bans|licenses|sources]...
set -euo pipefail
cd "$(dirname "$0")/../.."
cargo_deny=$(scripts/setup/program.sh cargo-deny)
"$cargo_deny" --locked --workspace check --hide-inclusion-graph "$@"
