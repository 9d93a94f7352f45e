//! `s3mq completions`.

use clap::Args as ClapArgs;
use clap_complete::{Shell, generate};

use crate::base::exit::Exit;
use crate::cli::Cli;
use crate::console::terminal::print_verbatim;

/// Print the completion script of a shell
///
/// For bash: s3mq completions bash > ~/.local/share/bash-completion/completions/s3mq
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// Which shell
    shell: Shell,
}

pub(super) fn run(args: &Args) -> Exit {
    let mut script = Vec::new();
    generate(args.shell, &mut Cli::definition(), "s3mq", &mut script);
    print_verbatim(String::from_utf8_lossy(&script).trim_end());
    Exit::Ok
}
