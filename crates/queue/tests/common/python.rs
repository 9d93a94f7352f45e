//! Python's `deltalake`, as the oracle for what is in a table.

use std::process::{Command, Output};

use super::{TestStore, required};

/// What runs before each script.
const PRELUDE: &str = r#"
import os, sys
from deltalake import DeltaTable, write_deltalake
import pyarrow as pa
uri = "s3://" + os.environ["MINIO_S3_BUCKET"] + "/" + sys.argv[1]
options = {
    "AWS_ENDPOINT_URL": os.environ["MINIO_S3_ENDPOINT"],
    "AWS_ALLOW_HTTP": "true",
    "AWS_REGION": "us-east-1",
    "AWS_ACCESS_KEY_ID": os.environ["MINIO_S3_ACCESS_KEY"],
    "AWS_SECRET_ACCESS_KEY": os.environ["MINIO_S3_SECRET_ACCESS_KEY"],
    "AWS_CONDITIONAL_PUT": "etag",
}
"#;

/// What runs after each script. It exits at once, because pyarrow's threads sometimes abort the
/// interpreter during its normal shutdown.
const EPILOGUE: &str = "\nsys.stdout.flush()\nos._exit(0)\n";

/// The Python of `scripts/setup/python-env.sh`.
pub fn interpreter() -> Command {
    Command::new(required("S3MQ_TEST_PYTHON", "Python"))
}

/// Runs a script with `deltalake` and returns what it prints. It gets the table's URI and the
/// storage options as `uri` and `options`.
pub fn run_python(store: &TestStore, path: &str, script: &str) -> String {
    let program = format!("{PRELUDE}{script}{EPILOGUE}");
    let mut command = interpreter();
    command.args(["-c", &program, path]);
    command.envs(store.environment());
    stdout(run(&mut command), 0)
}

/// A process that has ended.
pub struct EndedProcess {
    command_line: String,
    output: Output,
}

/// Runs a command to its end.
pub fn run(command: &mut Command) -> EndedProcess {
    let command_line = format!("{command:?}");
    match command.output() {
        Ok(output) => EndedProcess {
            command_line,
            output,
        },
        Err(error) => panic!("{command_line}: {error}"),
    }
}

/// Asserts that the process had this exit code, and returns its standard output.
pub fn stdout(process: EndedProcess, exit_code: i32) -> String {
    let stdout = String::from_utf8_lossy(&process.output.stdout);
    let stderr = String::from_utf8_lossy(&process.output.stderr);
    assert_eq!(
        process.output.status.code(),
        Some(exit_code),
        "{}\n--- stdout\n{stdout}\n--- stderr\n{stderr}",
        process.command_line
    );
    stdout.into_owned()
}
