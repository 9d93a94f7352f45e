#!/usr/bin/env bash
# Runs a test program for `cargo test-quick`, and ends it if one of its tests hangs. Rust's test
# harness only says that a test has been running for a minute, and then waits for it for ever.
#
# usage: scripts/checks/watch-tests.sh PROGRAM [ARGUMENT...]
#
# A test fails after TEST_LIMIT_SECONDS.
set -u
source "$(dirname "$0")/../steps.sh"
limit=${TEST_LIMIT_SECONDS:-300}
if ! [[ $limit =~ ^[1-9][0-9]{0,8}$ ]]; then
  echo "error: TEST_LIMIT_SECONDS is '$limit'; give a whole number of seconds, such as 900" >&2
  exit 2
fi

# rustdoc's program needs its own path to give each doc test a process. rustdoc sets this variable
# only if there is no runner.
export RUSTDOC_DOCTEST_BIN_PATH=$1

# Terse output doesn't say when a test ends.
for argument; do
  case $argument in
    -q | --quiet | terse | --format=terse) exec "$@" ;;
  esac
done

# When each unfinished test began, as far as the harness has said.
declare -A began=()

note_line() {
  if [[ $1 =~ ^test\ (.+)\ has\ been\ running\ for\ over\ ([0-9]+)\ seconds$ ]]; then
    began[${BASH_REMATCH[1]}]=$((SECONDS - BASH_REMATCH[2]))
  elif [[ $1 =~ ^test\ ([^ ]+)\  ]]; then
    unset "began[${BASH_REMATCH[1]}]"
  fi
}

# With one thread, the harness names a test before it runs it, and ends that line afterwards.
note_unfinished_line() {
  if [[ $1 =~ ^test\ ([^ ]+)\  ]]; then
    began[${BASH_REMATCH[1]}]=${began[${BASH_REMATCH[1]}]:-$SECONDS}
  fi
}

end_if_overdue() {
  local name
  for name in "${!began[@]}"; do
    if ((SECONDS - began[$name] > limit)); then
      printf '\nerror: the test %s took over %s s; if it is only slow, raise TEST_LIMIT_SECONDS\n' "$name" "$limit" >&2
      end_trees "$program"
      exit 101
    fi
  done
}

exec {output}< <(exec "$@")
program=$!
line=
while true; do
  IFS= read -r -t 1 -u "$output" piece
  status=$?
  line+=$piece
  if ((status == 0)); then
    printf '%s\n' "$piece"
    note_line "$line"
    line=
  else
    printf '%s' "$piece"
    # A status above 128 is a timeout. The output may stay open in a process that a test has left.
    if ((status <= 128)) || ! kill -0 "$program" 2> /dev/null; then
      break
    fi
    note_unfinished_line "$line"
  fi
  end_if_overdue
done
wait "$program"
