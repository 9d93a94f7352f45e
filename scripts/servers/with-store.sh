#!/usr/bin/env bash
# Runs a command beside a new Ceph, SeaweedFS or versitygw on loopback, then ends the store and deletes its data. The
# command gets MINIO_S3_*. Only SeaweedFS has the bucket already.
#
# usage: scripts/servers/with-store.sh ceph|seaweedfs|versitygw COMMAND...
#
# Ceph needs Debian's packages ceph-mon, ceph-osd and radosgw. versitygw is built with Go unless it is on the PATH.
set -euo pipefail
fail() { echo "with-store: $1" >&2; exit "${2:-1}"; }
[[ $# -ge 2 && $1 =~ ^(ceph|seaweedfs|versitygw)$ ]] || fail "usage: with-store.sh ceph|seaweedfs|versitygw COMMAND..." 2
free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

dir=$(mktemp -d) port=$(free_port) seaweedfs=
trap '{ kill -9 $(jobs -p) $seaweedfs; wait; } 2> /dev/null || true; rm -rf "$dir"' EXIT
export MINIO_S3_ENDPOINT=http://127.0.0.1:$port MINIO_S3_BUCKET=s3mq
export MINIO_S3_ACCESS_KEY=s3mqtest MINIO_S3_SECRET_ACCESS_KEY=s3mqtestsecret

daemon() { "$@" >> "$dir/log" 2>&1 < /dev/null & }
patiently() {
  local deadline=$((SECONDS + 180))
  until timeout 120 "$@" >> "$dir/log" 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "$1 keeps failing: $(tail -3 "$dir/log")"
    sleep 0.5
  done
}
await_store() { patiently curl --silent --noproxy '*' "$MINIO_S3_ENDPOINT"; }

# One monitor, one OSD that keeps its objects in memory, and the gateway.
start_ceph() {
  command -v radosgw > /dev/null || fail "install Ceph with: apt-get install ceph-mon ceph-osd radosgw"
  local id monitor
  id=$(python3 -c 'import uuid; print(uuid.uuid4())') monitor=v1:127.0.0.1:$(free_port)
  mkdir "$dir"/{mon,osd,rgw}
  export CEPH_CONF=$dir/ceph.conf
  printf '%s\n' '[global]' "fsid=$id" "mon_host=[$monitor]" auth_{cluster,service,client}_required=none \
    "run_dir=$dir" "log_file=$dir/log" \
    "mon_data=$dir/mon" "osd_data=$dir/osd" "rgw_data=$dir/rgw" osd_objectstore=memstore \
    osd_pool_default_size=1 osd_pool_default_pg_num=4 osd_crush_chooseleaf_type=0 \
    "rgw_frontends=beast endpoint=127.0.0.1:$port" '[osd]' {public,cluster}_addr=127.0.0.1 > "$CEPH_CONF"
  patiently monmaptool --create --fsid "$id" --addv a "[$monitor]" "$dir/monmap"
  patiently ceph-mon --id a --mkfs --monmap "$dir/monmap"
  daemon ceph-mon --id a -f
  patiently ceph osd create "$id" 0
  patiently ceph-osd --id 0 --mkfs --osd-uuid "$id"
  daemon ceph-osd --id 0 -f
  patiently sh -c 'ceph osd stat | grep "1 up"'
  daemon radosgw -f
  await_store
  patiently radosgw-admin user create --uid s3mq --display-name s3mq \
    --access-key $MINIO_S3_ACCESS_KEY --secret-key $MINIO_S3_SECRET_ACCESS_KEY
  radosgw --version
}

start_seaweedfs() {
  local exports
  exports=$("$(dirname "$0")/start-seaweedfs.sh" "$dir" "${S3MQ_SEAWEEDFS_PORT:-8333}")
  eval "$exports"
  seaweedfs=$S3MQ_SEAWEEDFS_PID
}

start_versitygw() {
  local version=v1.8.0
  local bin=${XDG_CACHE_HOME:-$HOME/.cache}/s3mq/versitygw-$version
  PATH=$PATH:$bin
  command -v versitygw || GOBIN=$bin go install github.com/versity/versitygw/cmd/versitygw@$version
  mkdir "$dir/data"
  daemon versitygw --quiet --access $MINIO_S3_ACCESS_KEY --secret $MINIO_S3_SECRET_ACCESS_KEY --port "127.0.0.1:$port" posix "$dir/data"
  await_store
}

"start_$1"
"${@:2}"
