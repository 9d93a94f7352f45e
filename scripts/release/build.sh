#!/usr/bin/env bash
# Builds the binary of a release for this system, target/dist/s3mq, and sees that it carries messages.
set -euo pipefail
cd "$(dirname "$0")/../.."
dist=target/dist
mkdir -p $dist

if [ "$(uname)" = Linux ]; then
  scripts/release/static.sh
  cp target/static/s3mq $dist
else
  OPENSSL_STATIC=1 scripts/setup/build-into.sh $dist cargo build --release --locked --features kafka
  cp $dist/release/s3mq $dist
  if otool -L $dist/s3mq | grep -E '/(opt|usr/local)/' >&2; then
    echo "error: the binary needs the libraries above, which other Macs lack; link them statically" >&2
    exit 1
  fi
fi

$dist/s3mq bench --s3-backend embedded --rate 1000 --duration 5s --assert lost=0 --output-dir $dist/results
