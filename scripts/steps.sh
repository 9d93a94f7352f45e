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
    --help | -h) print_help ;;
    --one-step) run_one_step "$2" "$3" ;;
    *) run_chosen_steps "$@" ;;
  esac
}

# Prints the comment at the top of the script, and each step with its comment.
print_help() {
  sed -nE '2,/^[^#]/s/^# ?//p' "$SELF"
  printf '\nA step fails after STEP_LIMIT_SECONDS, which is %s. The steps are:\n' "$STEP_LIMIT_SECONDS"
  # This turns each line `step NAME # DESCRIPTION` of `all_steps` into `NAME DESCRIPTION`.
  sed -nE '/^all_steps/,/^}/s/^  (step|start) ([^ ]+) +# /\2 /p' "$SELF" |
    while read -r name description; do
      printf '  %-16s %s\n' "$name" "$description"
    done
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
  if ! [[ $STEP_LIMIT_SECONDS =~ ^[1-9][0-9]{0,8}$ ]]; then
    echo "error: STEP_LIMIT_SECONDS is '$STEP_LIMIT_SECONDS'; give a whole number of seconds, such as 7200" >&2
    exit 2
  fi

  shared=$(mktemp -d)
  trap clean_up EXIT
  # SIGTERM has no trap, since Bash would run that only after the step. Ctrl-C reaches the step too.
  trap 'exit 130' INT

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
  # shellcheck disable=SC2046 # Each word is a process.
  end_trees $(pgrep -P $$)
  rm -rf "$shared" || true
}

# Runs a step. Further arguments are a prefix of its command, such as `nice -n 19`.
step() {
  local began=$SECONDS result=ok pid_file=$shared/$1.pid
  printf '\n== %s (%s s)\n' "$1" "$SECONDS"
  touch "$pid_file"
  kill_when_overdue "$1" "$pid_file" &
  local watcher_pid=$!

  (
    echo $BASHPID > "$pid_file"
    exec "${@:2}" "$SELF" --one-step "$1" "$shared"
  ) || result=FAILED

  rm "$pid_file"
  wait "$watcher_pid" || result='FAILED: over the time limit'
  printf '%-16s %5s s  %s\n' "$1" $((SECONDS - began)) "$result" >> "$shared/results"
}

# Watches a step while the file with its pid exists, and fails if it has had to end the step.
# `timeout` would take the step away from the terminal and its Ctrl-C.
kill_when_overdue() {
  local name=$1 pid_file=$2 deadline=$((SECONDS + STEP_LIMIT_SECONDS))
  while [ -e "$pid_file" ]; do
    if [ "$SECONDS" -gt "$deadline" ]; then
      echo "error: the step $name took over $STEP_LIMIT_SECONDS s; on a slow machine, raise STEP_LIMIT_SECONDS" >&2
      end_trees "$(cat "$pid_file")"
      return 1
    fi
    sleep 1
  done
}

# Ends processes and their descendants. They get ten seconds to end their servers and delete the
# servers' data.
end_trees() {
  local pids deadline=$((SECONDS + 10))
  read -r -a pids < <(process_trees "$@" | xargs)
  kill -TERM "${pids[@]}" 2> /dev/null || true
  # `kill` succeeds while any of the processes exists.
  while kill -0 "${pids[@]}" 2> /dev/null && [ "$SECONDS" -lt "$deadline" ]; do
    sleep 0.2
  done
  kill -KILL "${pids[@]}" 2> /dev/null || true
}

process_trees() {
  local pid
  for pid; do
    echo "$pid"
    # shellcheck disable=SC2046 # Each word is a process.
    process_trees $(pgrep -P "$pid")
  done
}

start() {
  step "$1" nice -n 19 > "$shared/started.log" 2>&1 < /dev/null &
  started_pid=$!
}

await() {
  wait "$started_pid"
  cat "$shared/started.log"
}
