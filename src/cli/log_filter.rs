//! Decides what is logged.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// The filter that `RUST_LOG` describes, or else the warnings of s3mq.
pub(super) fn from_environment() -> EnvFilter {
    if let Ok(directives) = std::env::var(EnvFilter::DEFAULT_ENV)
        && let Ok(filter) = EnvFilter::try_new(with_levels_for_s3mq(&directives))
    {
        return filter;
    }
    EnvFilter::new("s3mq=warn")
}

/// Applies each level that names no crate to s3mq alone. Dependencies log the contents of messages,
/// such as the statistics of rows, so they have to be named.
fn with_levels_for_s3mq(directives: &str) -> String {
    let mut scoped = Vec::new();
    for directive in directives.split(',').map(str::trim) {
        match directive.parse::<LevelFilter>() {
            Ok(_) if directive.is_empty() => {}
            // A later directive for the same crate wins, so the user's own comes last.
            Ok(level) => scoped.insert(0, format!("s3mq={level}")),
            Err(_) => scoped.push(directive.to_owned()),
        }
    }
    if scoped.is_empty() {
        return "s3mq=warn".to_owned();
    }
    scoped.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_logs_only_if_it_is_named() {
        assert_eq!(with_levels_for_s3mq("DEBUG"), "s3mq=debug");
        assert_eq!(
            with_levels_for_s3mq("hyper=trace, 3,"),
            "s3mq=info,hyper=trace"
        );
    }
}
