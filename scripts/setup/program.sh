#!/usr/bin/env bash
# Prints the path of a program that checks need: the one on the PATH, or else one that it installs into the user's cache.
#
# usage: scripts/setup/program.sh minio|mc|promtool|cargo-deny
set -euo pipefail
name=${1:-} cache=${XDG_CACHE_HOME:-$HOME/.cache}/s3mq
# Midnight Commander is called mc too.
if [[ $name != mc || $(mc --version 2>&1) == *MinIO* ]] && command -v "$name"; then exit; fi

needs() { command -v "$1" > /dev/null || { echo "$name isn't installed; put it or \`$1\` on the PATH" >&2; exit 1; }; }

from_conda_forge() {
  program=$cache/$name-$2/bin/$name
  [ ! -x "$program" ] || return 0
  needs micromamba
  micromamba create --quiet --yes --prefix "$cache/$name-$2" --override-channels -c conda-forge "$1=$2"
}

# Only unpacked: installing it would start a server. Later releases have the program in a package of its own.
from_debian() {
  program=$cache/$name/usr/bin/$name
  [ ! -x "$program" ] || return 0
  needs apt-get
  mkdir -p "$cache/$name/lists/partial"
  cd "$cache/$name"
  rm -f ./*.deb
  # The system's lists of packages may be stale, and only root could update them.
  local apt=(apt-get -q -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD")
  "${apt[@]}" update
  "${apt[@]}" download "$name" 2> /dev/null || "${apt[@]}" download "$1"
  dpkg-deb --extract ./*.deb .
}

case $name in
  minio) from_conda_forge minio-server 2025.01.20.14.49.07 ;;
  mc) from_conda_forge minio-client 2025.08.13.08.35.41 ;;
  cargo-deny) from_conda_forge cargo-deny 0.19.0 ;;
  promtool) from_debian prometheus ;;
  *) echo "usage: program.sh minio|mc|promtool|cargo-deny"; exit 2 ;;
esac >&2
echo "$program"
