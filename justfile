# What there is to do; `just` alone lists it.
default:
    @{{ quote(just_executable()) }} --list

# Build the binary
build:
    cargo build --release

# Run the tests; those that need MinIO, Python or another program show as ignored
test:
    cargo test-quick

# Run the simulations of whole commands and of the queue
test-simulated:
    cargo test-simulated

# Run the tests that need real time, and so an idle machine
test-system:
    cargo test-quick --test system

# Run the tests of commands with the fallbacks that macOS uses
test-portable:
    cargo test-quick -p s3mq --features s3mq-system/portable --no-run
    cargo test-quick -p s3mq --features s3mq-system/portable --test commands

# Run the ignored tests too, with what they need set up
test-all dir="target/venv": test test-simulated test-system
    scripts/with-minio.sh scripts/checks/test-ignored.sh {{dir}}

# Build the Python package's wheel, with the command and Kafka in it, into target/wheels
wheel:
    scripts/release/wheel.sh target/wheels

# Test the wheel in a new environment
test-python *flags="": wheel
    scripts/checks/test-python.sh target/wheels/*.whl {{flags}}

# Run the checks of CI, or only these steps; --list names them
ci *steps="":
    .ci/run {{steps}}

# Run the checks that take too long for every change, or only these steps; --list names them
soak *steps="":
    scripts/soak/run.sh {{steps}}

# Install the last commit from its packages and from git, outside the checkout, and run a bench with each
try-install:
    scripts/release/try-install.sh

# Build for Linux on Arm, and run a bench and subscriptions under qemu
arm:
    scripts/trials/cross.sh linux

# Check the types of the workspace for macOS on Arm
check-macos:
    scripts/trials/cross.sh macos

# Formatting, clippy, rustdoc, ruff and mypy, with warnings denied
lint: docs
    .ci/run format features lint-python pages clippy

# Format the code
fmt:
    cargo fmt --all
    cargo fmt --manifest-path fuzz/Cargo.toml

# The reference sweep: 10,000 to 250,000 messages a second, on the store that the environment names
bench commit_ms="1000" *flags="":
    cargo run --release -- bench --range-start 10000 --range-end 250000 --range-step 40000 --seconds-to-stream 20 --autocommit-duration-ms {{commit_ms}} {{flags}}

# A short bench on the embedded store
smoke:
    cargo run --release -- bench --s3-backend embedded --range-start 1000 --range-end 3000 --range-step 1000 --seconds-to-stream 10

# Count a message's instructions and allocations with valgrind; fails at 2 % more instructions than stored
bench-code *flags="":
    python3 -m benches.figures code-cost --dry {{flags}}

# Fuzz everything that is read from outside, a minute a target; or one target, for so many seconds. Compiles deltalake once more
fuzz target="all" seconds="60":
    scripts/trials/fuzz.sh {{target}} {{seconds}}

# A short bench on a MinIO of its own, of 1 or 4 nodes; needs `minio` or `micromamba`
smoke-minio nodes="1":
    cargo build --release
    scripts/with-minio.sh --nodes {{nodes}} cargo run --release -- bench --range-start 1000 --range-end 3000 --range-step 1000 --seconds-to-stream 10

# Messages through a store that misbehaves while processes are killed; proves that none is lost or doubled. --subscriptions, --together
chaos *flags="":
    cargo build --release
    python=$(scripts/setup/python-env.sh target/venv) && "$python" -m scripts.chaos.chaos {{flags}}

# The queue in one process on a paused clock, with freezes, outages, retention and clean
simulate seeds="0..10000":
    S3MQ_SIMULATION_SEEDS={{seeds}} cargo test-quick --tests seeds_ -- --nocapture
    S3MQ_SIMULATION_SEEDS={{seeds}} cargo test-simulated seeds_ -- --nocapture

# Kill the processes of examples/timezones and see that each event comes through once; --rounds, --kills, --seed
timezones-chaos *flags="":
    cargo build --release -p timezones
    python3 -m scripts.soak.timezones_chaos {{flags}}

# Spark reads our tables on MinIO, and we read its; needs Java 17, and fetches jars from Maven Central
spark: build
    python=$(scripts/setup/python-env.sh target/spark-venv pyspark==4.0.1 delta-spark==4.0.1) && scripts/with-minio.sh "$python" scripts/trials/spark.py target/release/s3mq

# The tests of the Kafka transport, on a broker of their own; needs Java 17 and Maven
test-kafka:
    cargo test-quick --features kafka --lib kafka::
    .ci/run test-kafka

# Apply deploy/kubernetes to a real API server, and run its Pods as local processes; needs etcd and Kubernetes' servers
kubernetes: build
    scripts/with-minio.sh python3 -m scripts.trials.kubernetes

# The library's documentation
docs:
    RUSTDOCFLAGS="-D warnings" cargo doc --release --no-deps

# Measure the figures of the manual on an idle machine, or only some parts, and rewrite their pages; see --help
figures *parts="":
    python=$(scripts/setup/python-env.sh target/venv) && "$python" -m benches.figures {{parts}}

# What the queue costs over plain requests, on the store that the environment names; rewrites BENCHMARKS.md. --rounds 6 or more gives intervals
layers *flags="":
    RUSTFLAGS= cargo run --release --config benches/layers/optimized.toml -p s3mq-layers -- --page BENCHMARKS.md {{flags}}

# Latency against the round trips of MinIO; --beside BINARY lets another build take turns
floor *flags="":
    python3 -m benches.figures floor {{flags}}
