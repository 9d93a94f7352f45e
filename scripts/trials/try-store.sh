#!/usr/bin/env bash
# Tries the main uses on the store that MINIO_S3_* names: `check`, a bench, each type of subscription through a kill, and
# two rounds of maintenance.
#
# usage: scripts/trials/try-store.sh S3MQ...      where S3MQ... is the command that runs s3mq
set -euo pipefail
s3mq=("${@:?usage: try-store.sh S3MQ...}")
work=$(mktemp -d)
trap 'kill -9 $(jobs -p) 2> /dev/null || true; rm -rf "$work"' EXIT
prefix=try-$$ queue=--lake-path=try-$$/orders

"${s3mq[@]}" check --create-bucket --prefix $prefix/check --round-trips 5 2>&1 | tee "$work/check"
grep -qx 'subscriptions and maintenance: yes' "$work/check"
"${s3mq[@]}" bench --prefix $prefix/bench --rate 500 --producers 2 --duration 5s --commit-interval 200ms --quiet \
  --assert lost=0 --output-dir "$work/results"

seq 50000 > "$work/sent"
sed 's/.*/&:&/' "$work/sent" | "${s3mq[@]}" send $queue -K :
for type in exclusive failover shared key_shared; do
  receive=("${s3mq[@]}" receive $queue --subscription $type --subscription-type $type)
  "${receive[@]}" --count 1000 > "$work/received"
  # The pipe fills up, so this consumer is killed in the middle of its messages.
  mkfifo "$work/$type"
  "${receive[@]}" --follow > "$work/$type" &
  { read -r first; kill -9 $!; echo "$first"; cat; echo; } < "$work/$type" >> "$work/received"
  wait $! 2> /dev/null || true
  "${receive[@]}" >> "$work/received"
  grep . "$work/received" | sort -nu | cmp - "$work/sent"
  echo "$type: every message came through a kill"
done
for _ in 1 2; do "${s3mq[@]}" maintain $queue --retention 10s > /dev/null; done
"${s3mq[@]}" clean --prefix $prefix --yes
