#!/usr/bin/env bash
# Lets users other than root make namespaces, which Ubuntu forbids. The cluster of MinIO and the
# workers with skewed clocks need them. This changes a setting of the whole machine, so no other
# script calls it.
set -euo pipefail
if [ -e /proc/sys/kernel/apparmor_restrict_unprivileged_userns ]; then
  sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
fi
unshare --map-root-user --net true
