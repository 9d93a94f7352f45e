#!/usr/bin/env bash
# Puts the files of a release into target/dist/upload: an archive with target/dist/s3mq, the wheel
# of target/wheels, and their checksums.
#
# usage: scripts/release/pack.sh NAME       such as s3mq-v1.2.3-linux-x86_64
set -euo pipefail
cd "$(dirname "$0")/../.."
name=${1:?usage: pack.sh NAME}
dist=target/dist

rm -rf "${dist:?}/$name" $dist/upload
mkdir "$dist/$name" $dist/upload
cp $dist/s3mq LICENSE README.md "$dist/$name"
tar --create --gzip --file "$dist/upload/$name.tar.gz" --directory $dist "$name"
cp target/wheels/s3mq-*.whl $dist/upload

cd $dist/upload
for file in *; do
  shasum --algorithm 256 "$file" > "$file.sha256"
done
