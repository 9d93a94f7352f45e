//! Python's `deltalake`, as the oracle for what is in a table.

use std::process::{Command, Output};

use super::{TestStore, required};

/// The Python of `scripts/setup/python-env.sh`.
pub fn interpreter() -> Command {
    Command::new(required("S3MQ_TEST_PYTHON", "Python"))
}

/// Runs a script with `deltalake` and returns what it prints. It gets the table's URI and the
/// storage options as `uri` and `options`.
pub fn run_python(store: &TestStore, path: &str, script: &str) -> String {
    let prelude = r#"
import os, sys
from deltalake import DeltaTable, write_deltalake
import pyarrow as pa
uri = "s3://" + os.environ["MINIO_S3_BUCKET"] + "/" + sys.argv[1]
options = {
    "AWS_ENDPOINT_URL": os.environ["MINIO_S3_ENDPOINT"], "AWS_ALLOW_HTTP": "true", "AWS_REGION": "us-east-1",
    "AWS_ACCESS_KEY_ID": os.environ["MINIO_S3_ACCESS_KEY"], "AWS_SECRET_ACCESS_KEY": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
    "AWS_CONDITIONAL_PUT": "etag",
}
"#;
    let mut command = interpreter();
    // Exit at once: pyarrow's threads sometimes abort the interpreter during its normal shutdown.
    let end = "\nsys.stdout.flush()\nos._exit(0)\n";
    command
        .args(["-c", &format!("{prelude}{script}{end}"), path])
        .envs(store.environment());
    stdout(run(&mut command), 0)
}

pub fn run(command: &mut Command) -> (String, Output) {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    (format!("{command:?}"), output)
}

pub fn stdout((command, output): (String, Output), expected: i32) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert_eq!(
        output.status.code(),
        Some(expected),
        "{command}\n--- stdout\n{}\n--- stderr\n{}",
        text(&output.stdout),
        text(&output.stderr)
    );
    text(&output.stdout)
}
