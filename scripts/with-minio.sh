#!/usr/bin/env bash
# Runs a command beside a new MinIO with the bucket `s3mq`, then ends MinIO and deletes its data.
#
# usage: scripts/with-minio.sh [--nodes 1|4 | --tls] COMMAND...
#
# The command gets MINIO_S3_*, and in S3MQ_TEST_MINIO a directory with the log and the pid of each node. The server is the
# `minio` on the PATH, or else conda-forge's, which micromamba installs into the user's cache. One node listens on a free
# loopback port. MinIO refuses peers on 127.0.0.0/8 in a container, so four nodes and the command run in a network
# namespace of their own (Linux), which has no link to anything. With --tls, the one node speaks HTTPS, and the command gets
# its certificate in S3MQ_CA_CERT.
set -euo pipefail
fail() { echo "with-minio: $1" >&2; exit "${2:-1}"; }

nodes=1 scheme=http
if [ "${1:-}" = --nodes ] && [ $# -ge 2 ]; then nodes=$2; shift 2
elif [ "${1:-}" = --tls ]; then scheme=https; shift; fi
[[ $nodes == [14] && ${1:--} != -* ]] || fail "usage: with-minio.sh [--nodes 1|4 | --tls] COMMAND..." 2

minio=$("$(dirname "$0")/setup/program.sh" minio)

if [ "$nodes" = 4 ] && [ "${S3MQ_OWN_NETWORK:-}" != $$ ]; then
  [ "$(id -u)" = 0 ] || as_root=--map-root-user
  S3MQ_OWN_NETWORK=$$ exec unshare --net ${as_root:-} "$0" --nodes 4 "$@"
fi

dir=$(mktemp -d)
finish() {
  # From the files, since a chaos round may have restarted a node.
  cat "$dir"/*.pid 2> /dev/null | xargs kill -9 2> /dev/null || true
  rm -rf "$dir" 2> /dev/null || { sleep 1; rm -rf "$dir"; }
}
trap finish EXIT

if [ "$nodes" = 1 ]; then
  listen=127.0.0.1 drives=("$dir/node0")
  port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
else
  listen='' port=9000 drives=()
  ip link set lo up
  ip address add 192.0.2.1/32 dev lo
  for node in 0 1 2 3; do drives+=("http://192.0.2.1:$((port + node))$dir/node$node"); done
fi
if [ $scheme = https ]; then
  mkdir "$dir/certs"
  export S3MQ_CA_CERT=$dir/certs/public.crt CURL_CA_BUNDLE=$dir/certs/public.crt
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=minio \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE \
    -keyout "$dir/certs/private.key" -out "$S3MQ_CA_CERT"
fi
export MINIO_S3_ENDPOINT=$scheme://127.0.0.1:$port MINIO_S3_BUCKET=s3mq S3MQ_TEST_MINIO=$dir
export MINIO_S3_ACCESS_KEY=s3mqtest MINIO_S3_SECRET_ACCESS_KEY=s3mqtestsecret

# In process groups of their own, so that the command can still clean up after Ctrl-C.
set -m
for ((node = 0; node < nodes; node++)); do
  # MINIO_CI_CD allows drives on the root file system. The key, all zeroes, allows encryption.
  MINIO_CI_CD=1 MINIO_UPDATE=off MINIO_BROWSER=off MINIO_KMS_SECRET_KEY=s3mq:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA= \
    MINIO_ROOT_USER=$MINIO_S3_ACCESS_KEY MINIO_ROOT_PASSWORD=$MINIO_S3_SECRET_ACCESS_KEY \
    "$minio" server "${drives[@]}" --address "$listen:$((port + node))" --certs-dir "$dir/certs" --quiet \
    > "$dir/node$node.log" 2>&1 < /dev/null &
  echo $! > "$dir/node$node.pid"
  disown
done
set +m

request() {
  curl --silent --fail --noproxy '*' --max-time 5 --output /dev/null --aws-sigv4 aws:amz:us-east-1:s3 \
    --user "$MINIO_S3_ACCESS_KEY:$MINIO_S3_SECRET_ACCESS_KEY" --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}
deadline=$((SECONDS + 60))
for ((node = 0; node < nodes; node++)); do
  until request --head "$scheme://127.0.0.1:$((port + node))/s3mq"; do
    [ $SECONDS -lt $deadline ] || fail "MinIO did not come up (this needs curl 7.75): $(tail -1 "$dir/node$node.log")"
    request --request PUT "$MINIO_S3_ENDPOINT/s3mq" || sleep 0.2
  done
done
# A cluster answers as soon as it has a quorum, while its nodes still connect to each other.
[ "$nodes" = 1 ] || sleep 5

"$@"
