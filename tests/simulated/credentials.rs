//! Credentials that expire in the middle of a sweep.

use std::fs;

use crate::support::harness::{Finished, s3mq};
use crate::support::snapshots::masked;

/// A bench whose credentials expire in its second rate, for the requests that `matching` selects.
fn expire_in_the_second_rate(status: u16, matching: &str) -> Finished {
    let bench = s3mq(
        "bench --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 3 \
         --autocommit-duration-ms 250 --warmup-seconds 0 --retry-timeout-seconds 600 --quiet \
         --faults faults.toml",
    );
    let rule = format!(
        "[[rule]]\nafter = 5.5\naction = 'status'\nstatus = {status}\n\
         code = 'ExpiredToken'\n{matching}"
    );
    fs::write(bench.path("faults.toml"), rule).unwrap();
    // Retrying is allowed for ten minutes. A bench that still retries after 20 s is interrupted,
    // and exits with 130.
    let finished = bench.env("SIMULATION_SIGTERM_AT", "25.5").run();
    finished.exits(1);
    for name in ["100.csv", "100.json", "summary.csv", "200.csv.partial"] {
        finished.read(&format!("benchmark-results/{name}"));
    }
    finished
}

/// The last line of standard error. Warnings about a failed clean-up may come before that line.
fn error(finished: &Finished) -> String {
    masked(
        finished.stderr.lines().last().unwrap_or_default(),
        r"version \d+",
        "version [N]",
    )
}

#[test]
fn credentials_that_expire_in_the_middle_of_a_run_end_it_at_once_by_name() {
    // AWS answers 400, others 403.
    snapshot!([403, 400].map(|status| {
        let finished = expire_in_the_second_rate(status, "");
        // The only other complaint may be that the table couldn't be deleted, and no advice may be
        // specific to AWS.
        let lines = finished.complaints().len();
        finished.check(lines <= 2, format_args!("{lines} lines"));
        finished.check(!finished.stderr.contains("SSO"), "advice for AWS");
        // Either role may be the first to notice.
        masked(
            &error(&finished),
            "the (consumer|producer) failed: (the commit [^:]+: )?",
            "the [ROLE] failed: ",
        )
    }));
}

#[test]
fn each_role_says_that_the_credentials_have_expired() {
    let log = "*/_delta_log/0*";
    let data = "*.parquet";

    snapshot!(
        [("GET", log), ("GET", data), ("PUT", log), ("PUT", data)].map(|(method, key)| {
            let finished =
                expire_in_the_second_rate(400, &format!("method = '{method}'\nkey = '{key}'"));
            format!("{method} {key}\n{}", error(&finished))
        })
    );
}
