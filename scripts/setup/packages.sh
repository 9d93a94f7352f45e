#!/usr/bin/env bash
# Installs these Debian or Ubuntu packages, unless the system already has what they bring.
#
# usage: scripts/setup/packages.sh PACKAGE...
set -euo pipefail

is_installed() {
  case $1 in
    libssl-dev) [ -f /usr/include/openssl/ssl.h ] ;;
    zlib1g-dev) [ -f /usr/include/zlib.h ] ;;
    maven) command -v mvn ;;
    iproute2) PATH=$PATH:/usr/sbin command -v ip ;;
    *) command -v "$1" ;;
  esac
}

missing=()
for package; do
  is_installed "$package" > /dev/null 2>&1 || missing+=("$package")
done
if [ ${#missing[@]} = 0 ]; then
  exit
fi

if ! command -v apt-get > /dev/null; then
  echo "warning: this system has no apt-get; if a step fails, install the equivalents of: ${missing[*]}" >&2
  exit
fi

as_root=()
if [ "$(id -u)" != 0 ]; then
  as_root=(sudo)
fi
"${as_root[@]}" apt-get update -q >&2
"${as_root[@]}" apt-get install -qy --no-install-recommends "${missing[@]}" >&2
