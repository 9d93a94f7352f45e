#!/usr/bin/env bash
# Fills a directory with everything that the image holds, for the Dockerfile and for scripts/release/try-image.sh.
#
# usage: scripts/release/image-root.sh STATIC_BINARY DIR
set -euo pipefail
root=${2:?usage: image-root.sh STATIC_BINARY DIR}
install -D "$1" "$root/s3mq"
install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
# Any user may write there, since a cluster may assign its own.
install -d -m 1777 "$root/tmp" "$root/results"
