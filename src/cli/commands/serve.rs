//! `s3mq serve`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::units::{mebibytes, parse_address};
use crate::cli::flags::faults::FaultArgs;
use crate::cli::flags::store_model::ModelArgs;
use crate::cli::storage::variable;
use crate::console::advice::quoted;
use crate::console::process::signals;
use crate::console::terminal::{print_faults, print_verbatim};
use crate::transport::delta::fault_counts;
use s3mq_server::{Config, Credentials, Limits, Server, Upstream};

/// Run the embedded S3 server on its own
///
/// Prints the environment variables that connect other commands to the server. The access keys are
/// random, unless S3MQ_SERVE_ACCESS_KEY and S3MQ_SERVE_SECRET_KEY are set. With --data-dir, objects
/// survive if the server is killed, but may be lost in a power cut.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// Address to listen on; port 0 takes a free one
    #[arg(
        long,
        value_name = "ADDRESS:PORT",
        default_value = "127.0.0.1:0",
        value_parser = parse_address
    )]
    listen: SocketAddr,

    /// Keep objects in files below this directory [default: in memory]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Bucket that is created at start; one named BASE--ZONE--x-s3 imitates S3 Express One Zone
    /// [default: s3mq]
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,

    /// The maximum size of an object in MiB, also if it is uploaded in parts
    #[arg(long, value_name = "MIB", default_value_t = 1024,
          value_parser = mebibytes(1..=5120))]
    max_object_mib: u64,

    /// The memory limit in MiB. It covers unfinished uploads, the list of objects and, without
    /// --data-dir, the objects themselves. A write beyond the limit fails with 400
    /// InsufficientStorage [default: three quarters of the machine's memory]
    #[arg(long, value_name = "MIB", value_parser = mebibytes(1..=1 << 40))]
    max_memory_mib: Option<u64>,

    /// Run as a proxy that injects --faults in front of the store at http://host:port. Clients use
    /// that store's bucket and keys. If the store only speaks HTTPS, put a TLS tunnel such as
    /// stunnel between the proxy and the store
    #[arg(long, value_name = "URL")]
    proxy: Option<Upstream>,

    /// Stop when standard input is closed, so that the server ends with the program that started it
    #[arg(long)]
    exit_on_stdin_eof: bool,

    #[command(flatten)]
    model: ModelArgs,

    #[command(flatten)]
    faults: FaultArgs,
}

const BUCKET: &str = "s3mq";

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let bucket = args.bucket.clone().unwrap_or_else(|| BUCKET.to_owned());
    let config = match args.proxy.clone() {
        Some(upstream) => args.proxy_config(upstream)?,
        None => args.store_config(&bucket)?,
    };
    let model_name = config.model.as_ref().map(|model| model.name().to_owned());
    let stop = signals::watch(args.exit_on_stdin_eof)?;
    let server = Server::start(config).await?;
    args.print_instructions(&server, &bucket, model_name.as_deref());

    stop.cancelled().await;
    print_faults("# ", &fault_counts(server.fault_counts()));
    server.shutdown().await;
    Ok(Exit::Interrupted)
}

impl Args {
    /// Prints how to reach the server, as comments and exports for a shell.
    fn print_instructions(&self, server: &Server, bucket: &str, model_name: Option<&str>) {
        let endpoint = server.endpoint();
        match &self.proxy {
            Some(upstream) => {
                print_verbatim(&format!(
                    "# proxy at {endpoint}, until Ctrl-C; bucket and keys are those of {upstream}"
                ));
            }
            None => print_verbatim(&format!(
                "# S3 server at {endpoint}, until Ctrl-C; reach it with"
            )),
        }
        if let Some(name) = model_name {
            print_verbatim(&format!("# its times are modelled: {name}"));
        }
        let faults = self.faults.name();
        if !faults.is_empty() {
            print_verbatim(&format!("# faults injected: {faults}"));
        }

        print_export("MINIO_S3_ENDPOINT", &endpoint);
        if self.proxy.is_none() {
            let keys = server.credentials();
            print_export("MINIO_S3_BUCKET", bucket);
            print_export("MINIO_S3_ACCESS_KEY", &keys.access_key);
            print_export("MINIO_S3_SECRET_ACCESS_KEY", &keys.secret_key);
        }
    }

    /// The configuration of a proxy. Refuses the options that only a store has.
    fn proxy_config(&self, upstream: Upstream) -> Result<Config, Failure> {
        let mut given = Vec::new();
        if self.data_dir.is_some() {
            given.push("--data-dir");
        }
        if self.bucket.is_some() {
            given.push("--bucket");
        }
        if self.max_memory_mib.is_some() {
            given.push("--max-memory-mib");
        }
        if !given.is_empty() {
            return Err(Failure::usage(format!(
                "{} together with --proxy: a proxy keeps nothing, and has the buckets of the \
                 store behind it",
                given.join(" and ")
            )));
        }
        if self.model.model()?.is_some() {
            return Err(Failure::usage(
                "--store-model does not go with --proxy: the store behind it has its own times",
            ));
        }
        let faults = self.faults.faults_for_proxy()?;
        Ok(Config {
            listen: self.listen,
            faults,
            ..Config::proxy(upstream)
        })
    }

    fn store_config(&self, bucket: &str) -> Result<Config, Failure> {
        let model = self.model.model()?;
        let faults = self.faults.faults()?;
        let credentials = credentials_from_env()?;

        let mut limits = Limits {
            max_object_bytes: self.max_object_mib << 20,
            ..Limits::default()
        };
        if let Some(mib) = self.max_memory_mib {
            limits.max_memory_bytes = mib << 20;
        }
        Ok(Config {
            listen: self.listen,
            data_dir: self.data_dir.clone(),
            credentials,
            model,
            faults,
            limits,
            ..Config::in_memory(bucket)
        })
    }
}

/// Prints the command that sets a variable in a shell. Programs also split these lines at `=`, so a
/// value has quotes only if an assignment needs them.
fn print_export(name: &str, value: &str) {
    let is_literal = |c: char| c.is_alphanumeric() || "%+,-./:=@[]_".contains(c);
    if value.chars().all(is_literal) {
        print_verbatim(&format!("export {name}={value}"));
    } else {
        print_verbatim(&format!("export {name}={}", quoted(value)));
    }
}

/// The keys that the user has chosen for the server, if any.
fn credentials_from_env() -> Result<Option<Credentials>, Failure> {
    let access_key = variable("S3MQ_SERVE_ACCESS_KEY");
    let secret_key = variable("S3MQ_SERVE_SECRET_KEY");
    match (access_key, secret_key) {
        (Some(access_key), Some(secret_key)) => Ok(Some(Credentials {
            access_key,
            secret_key,
        })),
        (None, None) => Ok(None),
        _ => Err(Failure::usage(
            "set both S3MQ_SERVE_ACCESS_KEY and S3MQ_SERVE_SECRET_KEY, or neither",
        )),
    }
}
