//! What a container does to a process: limits of memory, processor time and files, and being the
//! first process.
//!
//! `scripts/checks/test-ignored.sh` tells the tests that need privileges by `in_a_namespace` and
//! `in_a_control_group`.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use crate::support::harness::s3mq_via;
use crate::support::processes::{children, wait_for, zombies_of};
use crate::support::store::Store;

const S3MQ: &str = env!("CARGO_BIN_EXE_s3mq");
const TWO_RATES: &str = "bench --range-start 200 --range-end 400 --range-step 200 --seconds-to-stream 2 \
                         --autocommit-duration-ms 50 --checkpoint-interval 10 --warmup-seconds 0 --quiet";

/// As the first process of a container, s3mq inherits every process whose parent has ended.
#[test]
#[ignore = "needs root"]
fn the_first_process_in_a_namespace_leaves_no_zombies() {
    let unshare = ["unshare", "--fork", "--pid", "--mount-proc"];
    let bench = s3mq_via(&[&unshare[..], &[S3MQ]].concat(), TWO_RATES).spawn();
    let first = wait_for("the first process", || {
        children(bench.pid()).into_iter().next()
    });
    let mut most = 0;
    let finished = loop {
        let zombies = zombies_of(first.pid);
        most = most.max(zombies);
        if first.is_gone() {
            break bench.finish();
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    };
    finished.exits(0);
    // A child that has just ended may be seen before it is reaped. A leak would add a zombie with
    // each rate.
    finished.check(most <= 1, format_args!("{most} zombies at once"));
}

/// A low limit of open files is raised. If it can't be raised, the bench says so before it starts.
#[test]
#[ignore = "slow"]
fn a_low_limit_of_open_files_is_raised_or_refused() {
    let raised = s3mq_via(&["prlimit", "--nofile=20:1024", S3MQ], TWO_RATES).run();
    raised.exits(0);
    let refused = s3mq_via(&["prlimit", "--nofile=20:20", S3MQ], TWO_RATES).run();
    snapshot!([refused.failure(1)]);
}

/// Running out of file descriptors is s3mq's own failure, and not the store's.
#[test]
fn running_out_of_file_descriptors_is_not_blamed_on_the_store() {
    let store = Store::start();
    store
        .s3mq("preload --lake-path queue --versions 300 --quiet")
        .run()
        .exits(0);
    // Enough for the runtime and a connection, never for two.
    let arguments = "consumer --lake-path queue --start 0 --expected-messages 300";
    let consumer = s3mq_via(&["prlimit", "--nofile=10:10", S3MQ], arguments);
    let finished = store
        .variables()
        .fold(consumer, |run, (name, value)| run.env(name, value))
        .run();
    finished.exits(1);
    snapshot!([finished.errors()]);
    finished.check(
        !finished.stderr.contains("the store does not answer"),
        "it isn't the store",
    );
    finished.check(finished.stderr.lines().count() < 5, "said once");
}

#[test]
fn a_server_that_runs_out_of_file_descriptors_says_it_once() {
    let mut server = s3mq_via(
        &["prlimit", "--nofile=24:24", S3MQ],
        "serve --data-dir data",
    )
    .spawn();
    let endpoint = server.wait_for_line("its endpoint", |line| {
        line.strip_prefix("export MINIO_S3_ENDPOINT=")
            .map(|url| url.trim_start_matches("http://").to_owned())
    });
    let held: Vec<_> = (0..40)
        .filter_map(|_| std::net::TcpStream::connect(&endpoint).ok())
        .collect();
    server.wait_for_warning("file");
    // The server tries again every 50 ms. This gives it the chance to repeat its warning.
    std::thread::sleep(std::time::Duration::from_millis(500));
    drop(held);
    server.signal(Signal::TERM);
    let finished = server.finish();
    snapshot!([finished.errors()]);
}

/// A control group with a limit.
struct ControlGroup {
    directory: PathBuf,
}

impl ControlGroup {
    /// A group with this much memory.
    fn with_memory(bytes: u64) -> Self {
        let bytes = bytes.to_string();
        Self::below([
            ("memory", "memory.limit_in_bytes", &bytes),
            ("", "memory.max", &bytes),
        ])
    }

    /// A group with this much processor time in each 100 ms, in microseconds.
    fn with_quota(quota_us: u32) -> Self {
        let v1 = quota_us.to_string();
        let v2 = format!("{quota_us} 100000");
        Self::below([("cpu", "cpu.cfs_quota_us", &v1), ("", "cpu.max", &v2)])
    }

    /// Creates a group in the first of these hierarchies (cgroup v1 or v2) that accepts the limit.
    fn below(hierarchies: [(&str, &str, &str); 2]) -> Self {
        hierarchies
            .into_iter()
            .find_map(|(hierarchy, file, limit)| {
                let root = Path::new("/sys/fs/cgroup").join(hierarchy);
                let directory = root.join(format!("s3mq-test-{}-{file}", std::process::id()));
                if !root.join("cgroup.procs").exists() || fs::create_dir(&directory).is_err() {
                    return None;
                }
                let group = Self { directory };
                fs::write(group.directory.join(file), limit)
                    .is_ok()
                    .then_some(group)
            })
            .expect("this test needs the right to make a control group")
    }

    /// A nested group without a limit of its own.
    fn child(&self) -> PathBuf {
        let child = self.directory.join("child");
        let _ = fs::create_dir(&child);
        child
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(self.directory.join("child"));
        let _ = fs::remove_dir(&self.directory);
    }
}

#[test]
#[ignore = "needs root"]
fn the_memory_limit_in_a_control_group_is_the_machines() {
    const LIMIT: u64 = 512 << 20;
    let group = ControlGroup::with_memory(LIMIT);
    for directory in [group.directory.clone(), group.child()] {
        let enter = format!(
            "echo $$ > {}/cgroup.procs && exec \"$0\" \"$@\"",
            directory.display()
        );
        let run = |arguments: &str| s3mq_via(&["sh", "-c", &enter, S3MQ], arguments);
        // A bench that doesn't fit into the memory is refused before it starts.
        let too_much = "bench --range-start 20000 --range-end 20000 --range-step 1 --message-size 1000 \
                        --seconds-to-stream 60 --quiet";
        let refused = run(too_much).env("PATH", "/usr/bin:/bin").run();
        refused.exits(2);
        refused.check(refused.stderr.contains("memory"), "why");
        let fits =
            run("bench --rate 200 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet");
        let finished = fits.env("PATH", "/usr/bin:/bin").run();
        finished.exits(0);
        let result = finished.result(200);
        let memory = result["run"]["machine"]["memory_bytes"].as_u64();
        finished.check(memory == Some(LIMIT), format_args!("{memory:?}"));
    }
}

#[test]
#[ignore = "needs root"]
fn a_quota_that_runs_out_in_a_control_group_is_said() {
    let group = ControlGroup::with_quota(20_000);
    let enter = format!(
        "echo $$ > {}/cgroup.procs && exec \"$0\" \"$@\"",
        group.directory.display()
    );
    let command = "bench --rate 1M --seconds-to-stream 5 --autocommit-duration-ms 50 --quiet";
    let finished = s3mq_via(&["sh", "-c", &enter, S3MQ], command)
        .env("PATH", "/usr/bin:/bin")
        .run();
    finished.exits(0).check(
        finished.said().contains("machine may be the limit"),
        "the caveat",
    );
    let result = finished.result(1000000);
    let consumer = &result["result"]["consumer"]["resources"];
    finished.check(consumer["cpu_quota"] == 0.2, consumer);
    finished.check(consumer["throttled_share"].as_f64() > Some(0.05), consumer);
}

#[test]
#[ignore = "needs root"]
fn a_read_only_root_in_a_namespace_is_enough() {
    let results = tempfile::tempdir_in("/dev/shm").unwrap();
    let mount = "{ mount -o remount,ro,bind / 2>/dev/null || mount --bind -o ro / /; } && exec \"$0\" \"$@\"";
    let bench =
        "bench --rate 200 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet --output-dir";
    let read_only = s3mq_via(&["unshare", "--mount", "sh", "-c", mount, S3MQ], bench)
        .env("PATH", "/usr/bin:/bin");
    read_only.arg(results.path()).run().exits(0);
}
