# shellcheck shell=bash
# Runs the steps of .ci/run and of the soak. Each of those scripts has its own path in SELF, sources
# this file in the checkout's root, and calls `run_steps "$@"`. It defines a function `step_NAME`
# for each step, and a function `all_steps` with these lines:
#
#   step NAME     runs a step
#   start NAME    starts a step in the background, at a low priority
#   await         waits for the step that was started
#
# Each step gets a process of its own and the empty directory $work. All steps of a run share the
# directory $shared. A step builds and installs what it needs, so it can run alone. A step that
# fails doesn't stop the others. A step is killed after STEP_LIMIT_SECONDS, which the script sets.

# If this were set, every Python process would compile its imports again.
unset PYTHONDONTWRITEBYTECODE

# Gives the step a new MinIO. It must be the step's first line, since the step begins again.
use_minio() {
  if [ -z "${S3MQ_TEST_MINIO:-}" ]; then
    exec scripts/with-minio.sh "$SELF" --one-step "$step_name" "$shared"
  fi
}

# Makes `python` the Python of target/venv, with the usual packages and the given ones.
use_python() {
  S3MQ_TEST_PYTHON=$(scripts/setup/python-env.sh target/venv "$@")
  export S3MQ_TEST_PYTHON
  PATH=$(dirname "$S3MQ_TEST_PYTHON"):$PATH
}

run_steps() {
  case ${1:-} in
    --list) list_steps ;;
    --help | -h) printf 'usage: %s [STEP...]\nRuns all of these steps, or only the given ones:\n%s\n' "$0" "$(list_steps)" ;;
    --one-step) run_one_step "$2" "$3" ;;
    *) run_chosen_steps "$@" ;;
  esac
}

list_steps() (
  step() { echo "$1"; }
  start() { echo "$1"; }
  await() { :; }
  all_steps
)

run_one_step() {
  step_name=$1
  shared=$2
  work=$shared/work/$step_name
  mkdir -p "$work"
  "step_$step_name"
}

run_chosen_steps() {
  local name
  for name; do
    if ! declare -F "step_$name" > /dev/null; then
      echo "error: there is no step '$name'; name none, or some of these: $(list_steps | xargs)" >&2
      exit 2
    fi
  done

  shared=$(mktemp -d)
  started_pid=
  trap clean_up EXIT
  trap 'exit 130' INT TERM

  if [ $# = 0 ]; then
    all_steps
  fi
  for name; do
    step "$name"
  done

  printf '\n== done (%s s)\n' "$SECONDS"
  cat "$shared/results"
  if grep -q FAILED "$shared/results"; then
    exit 1
  fi
}

clean_up() {
  if [ -n "$started_pid" ]; then
    kill -- "-$started_pid" 2> /dev/null || true
  fi
  rm -rf "$shared" || true
}

# Runs a step. Further arguments are a prefix of its command, such as `nice -n 19`.
step() {
  local began=$SECONDS result=ok
  printf '\n== %s (%s s)\n' "$1" "$SECONDS"
  (
    local step_pid=$BASHPID
    # The inner parentheses detach the watcher, so that it isn't among the processes that it kills.
    (kill_when_overdue "$1" "$step_pid" &)
    exec "${@:2}" "$SELF" --one-step "$1" "$shared"
  ) || result=FAILED
  printf '%-16s %5s s  %s\n' "$1" $((SECONDS - began)) $result >> "$shared/results"
}

# Watches the process of a step. `timeout` would take the step away from the terminal and its Ctrl-C.
kill_when_overdue() {
  local deadline=$((SECONDS + STEP_LIMIT_SECONDS))
  while kill -0 "$2" 2> /dev/null; do
    if [ "$SECONDS" -ge "$deadline" ]; then
      echo "error: the step $1 took over $STEP_LIMIT_SECONDS s; on a slow machine, raise STEP_LIMIT_SECONDS" >&2
      end_tree "$2"
      return
    fi
    sleep 1
  done
}

# Ends a process and its descendants. They get ten seconds to end their servers and delete their data.
end_tree() {
  local pids
  read -r -a pids < <(process_tree "$1" | xargs)
  kill -TERM "${pids[@]}" 2> /dev/null || true
  sleep 10
  kill -KILL "${pids[@]}" 2> /dev/null || true
}

process_tree() {
  local child
  echo "$1"
  for child in $(pgrep -P "$1"); do
    process_tree "$child"
  done
}

start() {
  # In a process group of its own, which `clean_up` can end.
  set -m
  step "$1" nice -n 19 > "$shared/started.log" 2>&1 < /dev/null &
  started_pid=$!
  set +m
}

await() {
  wait "$started_pid"
  started_pid=
  cat "$shared/started.log"
}
