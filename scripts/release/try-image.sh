#!/usr/bin/env bash
# Runs the main commands as the image's user, in a chroot that holds only what the image holds. Needs root or sudo.
#
# usage: scripts/with-minio.sh scripts/with-kafka.sh scripts/release/try-image.sh STATIC_BINARY
set -euo pipefail
if [ "$(id -u)" != 0 ]; then
  exec sudo --preserve-env "$0" "$@"
fi
root=$(mktemp -d)
trap 'jobs -p | xargs -r kill; rm -rf "$root"' EXIT
chmod 755 "$root"
"$(dirname "$0")/image-root.sh" "${1:?usage: try-image.sh STATIC_BINARY}" "$root"

# Every container runtime adds these. The static binary reads its random numbers from the devices.
mkdir "$root/proc" "$root/dev"
mknod -m 666 "$root/dev/null" c 1 3
mknod -m 666 "$root/dev/random" c 1 8
mknod -m 666 "$root/dev/urandom" c 1 9
echo '127.0.0.1 store' > "$root/etc/hosts"
# With a name, the static binary has to resolve it.
export MINIO_S3_ENDPOINT=${MINIO_S3_ENDPOINT/127.0.0.1/store}

container=(env -u TMPDIR -u HOME unshare --pid --kill-child --mount-proc --root "$root" --wd /results --setgid 65532 --setuid 65532)
s3mq() {
  echo "== s3mq $*" >&2
  "${container[@]}" /s3mq "$@"
}
short=(--rate 1000 --duration 3s --commit-interval 100ms --assert lost=0 --assert unsent=0 --quiet)
table=image-$$ run=s3://$MINIO_S3_BUCKET/runs/image-$$

s3mq check
s3mq plan --rate 1000
s3mq bench "${short[@]}" --s3-backend embedded --output-dir embedded
s3mq bench "${short[@]}" --transport delta,kafka --kafka-bootstrap "$KAFKA_BOOTSTRAP" --output-dir both

"${container[@]}" /s3mq worker --run "$run" &
s3mq bench "${short[@]}" --run "$run" --workers 1 --output-dir fleet
wait $!
s3mq report "$run" --output downloaded.html
grep -q '<svg' "$root/results/downloaded.html"

echo hello | s3mq send --lake-path $table
[ "$(s3mq receive --lake-path $table --subscription printer)" = hello ]
s3mq stats --lake-path $table
s3mq maintain --lake-path $table --retention 1d
s3mq clean --lake-path $table --yes
echo "all commands work in the image"
