//! The pauses of a consumer that are refused.

use crate::support::harness::s3mq;

const BENCH: &str = "bench --rate 1000 --seconds-to-stream 6 --autocommit-duration-ms 100 --warmup-seconds 0 --quiet";

#[test]
fn a_pause_without_time_to_catch_up_is_refused() {
    snapshot!([s3mq(BENCH).arg("--consumer-pause=2.1").run().refusal()]);
}

#[test]
fn a_pause_in_which_messages_expire_is_refused() {
    let bench = "bench --s3-backend embedded --rate 100 --seconds-to-stream 60 --consumer-pause 15 --retention 10s";
    snapshot!([s3mq(bench).run().refusal()]);
}

#[test]
fn a_pause_without_a_start_is_refused() {
    snapshot!([s3mq("consumer --lake-path queue --pause-seconds 1")
        .run()
        .refusal()]);
}
