#!/usr/bin/env bash
# Tries s3mq for Arm on a Debian machine for x86-64, in a target directory of its own.
#
# usage: scripts/trials/cross.sh linux     builds without optimization, and runs scripts/trials/try-store.sh under qemu on MinIO
#        scripts/trials/cross.sh macos     checks the types of the workspace; nothing is linked or run
set -euo pipefail
cd "$(dirname "$0")/../.."
[[ ${1:-} =~ ^(linux|macos)$ ]] || { echo "usage: cross.sh linux|macos" >&2; exit 2; }
export CARGO_TARGET_DIR=$PWD/target/cross CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
tools=$CARGO_TARGET_DIR/tools
mkdir -p "$tools"

# Without the target's standard library from rustup, conda-forge's source of it is compiled.
cargo_for() {
  local target=$1 version
  if [ -d "$(rustc --print target-libdir --target "$target")" ]; then cargo "${@:2}" --target "$target"; return; fi
  version=$(rustc --version | cut -d ' ' -f 2)
  [ -d "$tools/$version" ] || micromamba create --quiet --yes --no-deps --channel conda-forge --prefix "$tools/$version" \
    {rust,rust-src,rust-std-x86_64-unknown-linux-gnu}="$version"
  PATH=$tools/$version/bin:$PATH RUSTC_BOOTSTRAP=1 cargo "${@:2}" --target "$target" -Z build-std
}

macos() {
  # Build scripts want a C compiler for the target. Empty objects will do.
  cat > "$tools/clang" << 'SH'
#!/bin/sh
for word; do
  [ "$word" != '-?' ] || exit 1
  [ "$word" != -E ] || echo '"clang"'
  [ "${last:-}" != -o ] || touch "$word"
  last=$word
done
SH
  chmod +x "$tools/clang"
  export TARGET_CC=$tools/clang TARGET_AR=ar SDKROOT=$tools MACOSX_DEPLOYMENT_TARGET=11.0
  cargo_for aarch64-apple-darwin check --workspace
}

linux() {
  local target=aarch64-unknown-linux-gnu gcc=aarch64-linux-gnu-gcc
  type qemu-aarch64 $gcc > /dev/null || {
    echo "apt-get install --no-install-recommends qemu-user gcc-aarch64-linux-gnu libc6-dev-arm64-cross" >&2
    exit 1
  }
  CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=$gcc cargo_for $target build --package s3mq --bin s3mq
  # The kernel can't start an Arm program, so this library sends s3mq through the script below when it starts itself.
  $gcc -shared -fPIC -DSCRIPT="\"$tools/s3mq\"" -o "$tools/redirect.so" -x c - << 'C'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#define CALL(name, ...) ((typeof(&name))dlsym(RTLD_NEXT, #name))(__VA_ARGS__)
static const char *redirected(const char *file) { return strcmp(file, "/proc/self/exe") ? file : SCRIPT; }
__attribute__((constructor)) static void hide_from_the_shell(void) { unsetenv("LD_PRELOAD"); }
int execvp(const char *file, char *const *words) { return CALL(execvp, redirected(file), words); }
int posix_spawnp(void *pid, const char *file, void *actions, void *flags, void *words, void *variables) {
  return CALL(posix_spawnp, pid, redirected(file), actions, flags, words, variables);
}
C
  # The processor is that of AWS Graviton 2.
  printf '#!/bin/sh\nexec qemu-aarch64 -cpu neoverse-n1 -L /usr/aarch64-linux-gnu -E %q %q "$@"\n' \
    "LD_PRELOAD=$tools/redirect.so" "$CARGO_TARGET_DIR/$target/debug/s3mq" > "$tools/s3mq"
  chmod +x "$tools/s3mq"
  scripts/with-minio.sh scripts/trials/try-store.sh "$tools/s3mq"
}

"$1"
