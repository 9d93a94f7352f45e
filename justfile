# What there is to do; `just` alone lists it.
[private]
default:
    @{{ quote(just_executable()) }} --list --unsorted

# Build the binary
[group('every day')]
build:
    cargo build --release

# Run the tests; those that need MinIO, Python or another program show as ignored
[group('every day')]
test:
    cargo test-quick

# Run the simulations of whole commands and of the queue
[group('every day')]
test-simulated:
    cargo test-simulated

# Formatting, clippy, rustdoc, ruff and mypy, with warnings denied
[group('every day')]
lint:
    .ci/run format pages workflow features lint-python clippy rustdoc

# Format the code
[group('every day')]
fmt:
    cargo fmt --all
    cargo fmt --manifest-path fuzz/Cargo.toml

# A short bench on the embedded store
[group('every day')]
smoke:
    cargo run --release -- bench --s3-backend embedded --range-start 1000 --range-end 3000 --range-step 1000 --seconds-to-stream 10

# Run the checks of CI, or only these steps; --list names them
[group('every day')]
ci *steps="":
    .ci/run {{steps}}

# The reference sweep: 10,000 to 250,000 messages a second, on the store that the environment names. A first number is the commit interval
[group('measuring')]
[positional-arguments]
bench *flags:
    cargo run --release -- bench --range-start 10000 --range-end 250000 --range-step 40000 {{ if flags =~ '--(duration|seconds-to-stream)' { '' } else { '--seconds-to-stream 20' } }} {{ if flags =~ '^[^-]' { '--autocommit-duration-ms' } else { '' } }} "$@"

# A short bench on a MinIO of its own, of 1 or 4 nodes; needs `minio` or `micromamba`
[group('measuring')]
smoke-minio nodes="1":
    cargo build --release
    scripts/with-minio.sh --nodes {{nodes}} cargo run --release -- bench --range-start 1000 --range-end 3000 --range-step 1000 --seconds-to-stream 10

# Count a message's instructions and allocations with valgrind; fails at 2 % more than stored
[group('measuring')]
bench-code *flags="":
    python3 -m benches.figures code-cost --dry {{flags}}

# Measure the figures of the manual on an idle machine, or only some parts, and rewrite their pages; see --help
[group('measuring')]
figures *parts="":
    python=$(scripts/setup/python-env.sh target/venv) && "$python" -m benches.figures {{parts}}

# Record the README's first bench again, and rewrite its answer there
[group('measuring')]
recording: (figures "sample")

# Latency against the round trips of MinIO; --beside BINARY lets another build take turns
[group('measuring')]
floor *flags="":
    python3 -m benches.figures floor {{flags}}

# Run the tests that need real time, and so an idle machine
[group('further tests')]
test-system:
    cargo test-quick --test system

# Run the ignored tests too, with what they need set up
[group('further tests')]
test-all dir="target/venv": test test-simulated test-system
    scripts/with-minio.sh scripts/checks/test-ignored.sh {{dir}}

# Test the wheel in a new environment
[group('further tests')]
test-python *flags="": wheel
    scripts/checks/test-python.sh target/wheels/*.whl {{flags}}

# The tests of the Kafka transport, on a broker of their own; needs Java 25 and Maven
[group('further tests')]
test-kafka:
    TEST_LIMIT_SECONDS=300 scripts/soak/run.sh kafka

# Run the tests of commands with the fallbacks that macOS uses
[group('further tests')]
test-portable:
    cargo test-quick -p s3mq --features s3mq-system/portable --no-run
    cargo test-quick -p s3mq --features s3mq-system/portable --test commands

# The seeded simulations of the queue and of whole commands; a seed takes about half a minute
[group('further tests')]
simulate seeds="0..100":
    S3MQ_SIMULATION_SEEDS={{seeds}} TEST_LIMIT_SECONDS=86400 cargo test-quick --tests seeds_ -- --nocapture
    S3MQ_SIMULATION_SEEDS={{seeds}} TEST_LIMIT_SECONDS=86400 cargo test-simulated seeds_ -- --nocapture

# Messages through a store that misbehaves while processes are killed; proves that none is lost, or doubled without cause. --subscriptions, --together
[group('further tests')]
chaos *flags="":
    cargo build --release
    python=$(scripts/setup/python-env.sh target/venv) && "$python" -m scripts.chaos.chaos {{flags}}

# Kill the processes of examples/timezones and see that each event comes through once; --rounds, --kills, --seed
[group('further tests')]
timezones-chaos *flags="":
    cargo build --release -p timezones
    python3 -m scripts.soak.timezones_chaos {{flags}}

# Fuzz everything that is read from outside, a minute a target; or one target, for so many seconds. Compiles deltalake once more
[group('further tests')]
fuzz target="all" seconds="60":
    scripts/trials/fuzz.sh {{target}} {{seconds}}

# Run the checks that take too long for every change, or only these steps; --list names them
[group('further tests')]
soak *steps="":
    scripts/soak/run.sh {{steps}}

# Spark reads our tables on MinIO, and we read its; needs Java 25, and fetches jars from Maven Central
[group('further tests')]
spark: build
    python=$(scripts/setup/python-env.sh target/spark-venv pyspark==4.3.0 delta-spark==4.5.0) && scripts/with-minio.sh "$python" scripts/trials/spark.py target/release/s3mq

# Apply deploy/kubernetes to a real API server, and run its Pods as local processes; needs etcd and Kubernetes' servers
[group('further tests')]
kubernetes: build
    scripts/with-minio.sh python3 -m scripts.trials.kubernetes

# Build the Python package's wheel, with the command and Kafka in it, into target/wheels
[group('releasing')]
wheel:
    scripts/release/wheel.sh target/wheels

# The library's documentation
[group('releasing')]
docs:
    .ci/run rustdoc

# Install the last commit from its packages and from git, outside the checkout, and run a bench with each
[group('releasing')]
try-install:
    scripts/release/try-install.sh

# Build for Linux on Arm, and run a bench and subscriptions under qemu
[group('releasing')]
arm:
    scripts/trials/cross.sh linux

# Check the types of the workspace for macOS on Arm
[group('releasing')]
check-macos:
    scripts/trials/cross.sh macos
