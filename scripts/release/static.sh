#!/usr/bin/env bash
# Builds s3mq with Kafka as one file that needs no library of the system, for the image and for releases: target/static/s3mq.
# Only the last link differs from the usual build. glibc resolves names without loading anything from 2.34 on.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The linker takes a library from the first directory that has it, and this directory has only the static ones.
libraries=$PWD/target/static/lib
mkdir -p "$libraries"
for name in libssl.a libcrypto.a libz.a; do
  archive=$(cc -print-file-name=$name)
  [ -f "$archive" ] || { echo "error: $name is missing; install libssl-dev and zlib1g-dev" >&2; exit 1; }
  ln -sf "$archive" "$libraries"
done
scripts/setup/build-into.sh target/static cargo rustc --release --locked --features kafka --bin s3mq -- \
  -C target-feature=+crt-static -L "native=$libraries"
cp target/static/release/s3mq target/static/s3mq
if readelf --dynamic target/static/s3mq | grep NEEDED >&2; then
  echo "error: the binary still needs the libraries above; add their archives to this script" >&2
  exit 1
fi
