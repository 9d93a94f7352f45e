//! Each option is declared once, in `options.rs`: the commands, transports and clients that take
//! it, its place in the help, and whether it can vary. The help, the refusals, `--vary` and
//! `--config` read these declarations.
//!
//! An option that results record is a [`Setting`](crate::spec::setting::Setting), which has its
//! unit and its default. The option's field in an `Args` type only parses and describes its value,
//! since several of those types belong to layers that know nothing of commands. A test checks that
//! the fields and the declarations agree.

pub(super) mod commands;
mod lacks;
mod options;
pub(super) mod values;

use std::sync::LazyLock;

use clap::Arg;

use self::commands::{Commands, SWEEPS, includes};
use crate::spec::TransportKind;

static DECLARATIONS: LazyLock<Vec<Declaration>> = LazyLock::new(options::all);

/// The declaration of the option called `name`. An argument without a name gets the defaults.
pub(super) fn declared(name: impl AsRef<str>) -> &'static Declaration {
    static UNDECLARED: Declaration = Declaration::new("");
    let found = DECLARATIONS
        .iter()
        .find(|option| option.name == name.as_ref());
    found.unwrap_or(&UNDECLARED)
}

pub(super) fn declaration_of(option: &Arg) -> &'static Declaration {
    declared(option.get_long().unwrap_or_default())
}

#[cfg(test)]
pub(super) fn all() -> &'static [Declaration] {
    &DECLARATIONS
}

/// What holds for an option, besides how its value is parsed.
pub(super) struct Declaration {
    /// The option's usual name, without dashes in front.
    pub(super) name: &'static str,
    listings: Vec<Listing>,
    summaries: Vec<Summary>,
    /// The commands that don't offer the option, and parse it only to refuse some of its values.
    hidden: Commands,
    pub(super) transports: Transports,
    own_client: Option<OwnClient>,
    /// Whether the option goes into the estimate of Kafka's cost, whichever transport runs.
    pub(super) prices_kafka: bool,
    /// The commands whose `--vary` takes the option.
    varying: Commands,
    pub(super) value: ValueKind,
    /// The other ways to say the same thing. This option replaces them if it has the more direct
    /// origin. Any other conflict is an error.
    pub(super) replaces: Vec<&'static str>,
    /// The option without which this one has no meaning, in the commands that take both.
    pub(super) needs: Option<&'static str>,
    /// Whether a transport that lacks the option refuses it in a file or a variable too, since
    /// the results would mislead.
    pub(super) binds_every_transport: bool,
    /// What a plan assumes in place of the option, if the real bill may depend on it. The text
    /// follows "a plan".
    pub(super) unplanned: Option<&'static str>,
    /// The commands that ignore the option's variable, and say so. Users export it for other
    /// commands.
    without_variable: Commands,
}

/// Some commands that take an option, and its heading in their `--help`.
struct Listing {
    commands: Commands,
    heading: Heading,
}

/// The line that describes an option in the `-h` of some commands.
struct Summary {
    commands: Commands,
    text: &'static str,
}

/// The values of an option that only our own client takes.
struct OwnClient {
    has_value: fn(&str) -> bool,
    lack: Lack,
}

/// Something that the client `deltalake` can't do.
#[derive(Clone, Copy)]
pub(super) struct Lack {
    /// A relative clause about that client.
    pub(super) reason: &'static str,
    pub(super) beside_ours: BesideOurs,
}

/// What becomes of such an option in a bench that also has our client.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum BesideOurs {
    Refused,
    /// The library runs without it. The text names it in a sentence.
    LeftOut(&'static str),
    /// The option applies to both clients.
    Shared,
}

/// A heading of `--help`.
#[derive(Clone, Copy, PartialEq, strum::IntoStaticStr)]
pub(super) enum Heading {
    /// The first section, which clap calls "Options".
    General,
    Objective,
    Workload,
    Messages,
    Table,
    Subscription,
    Polling,
    Flow,
    Measurement,
    Timeouts,
    Output,
    Cost,
    #[strum(serialize = "Embedded store")]
    Embedded,
    Kafka,
    Fleet,
    Store,
    Process,
    #[strum(serialize = "Configuration file")]
    File,
}

/// The transports that take an option.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Transports {
    Both,
    /// If Kafka runs too, the option applies to the Delta side.
    Delta,
    /// Delta, and a fleet with either transport, since its hosts meet in the store.
    DeltaOrFleet,
    /// Delta without Kafka beside it, since the two sides would do different work.
    DeltaAlone,
    Kafka,
}

/// The kinds of value that have rules of their own.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ValueKind {
    Plain,
    /// A file or a directory to write.
    OutputPath,
    /// A server or a bucket, which a user may give with credentials.
    Address,
    /// Conditions that decide the exit code.
    Conditions,
    /// A list, of which a bench makes one variant for each item.
    Variants,
    /// Properties as `KEY=VALUE`, each of which is a setting of its own.
    Properties,
}

impl Declaration {
    pub(super) fn is_taken_by(&self, command: &str) -> bool {
        self.heading_in(command).is_some()
    }

    /// `None` if the command doesn't take the option.
    pub(super) fn heading_in(&self, command: &str) -> Option<Heading> {
        let mut listings = self.listings.iter();
        let listing = listings.find(|listing| includes(listing.commands, command))?;
        Some(listing.heading)
    }

    /// `None` if the command's `-h` doesn't show the option.
    pub(super) fn summary_in(&self, command: &str) -> Option<&'static str> {
        let mut summaries = self.summaries.iter();
        let summary = summaries.find(|summary| includes(summary.commands, command))?;
        Some(summary.text)
    }

    pub(super) fn is_hidden_in(&self, command: &str) -> bool {
        includes(self.hidden, command)
    }

    /// `None` if the client `deltalake` takes this `value`.
    pub(super) fn lack_of_deltalake(&self, value: &str) -> Option<Lack> {
        let OwnClient { has_value, lack } = self.own_client.as_ref()?;
        has_value(value).then_some(*lack)
    }

    pub(super) fn can_vary_in(&self, command: &str) -> bool {
        includes(self.varying, command) && self.is_taken_by(command)
    }

    pub(super) fn can_vary_anywhere(&self) -> bool {
        !self.varying.is_empty()
    }

    pub(super) fn reads_variable_in(&self, command: &str) -> bool {
        !includes(self.without_variable, command)
    }

    pub(super) fn is_only_for_kafka(&self) -> bool {
        self.transports == Transports::Kafka
    }

    /// Whether a bench of both transports runs `transport` again for each value of the option.
    pub(super) fn multiplies_runs_on(&self, transport: TransportKind) -> bool {
        match self.transports {
            Transports::Both | Transports::DeltaAlone => true,
            Transports::Kafka => transport == TransportKind::Kafka,
            Transports::Delta | Transports::DeltaOrFleet => {
                let changes_kafkas_cost = self.prices_kafka && self.can_vary_in("bench");
                transport == TransportKind::Delta || changes_kafkas_cost
            }
        }
    }
}

/// Declares an option that these `commands` take, with both transports and both clients. It can't
/// vary.
fn option(name: impl Into<&'static str>, heading: Heading, commands: Commands) -> Declaration {
    Declaration::new(name.into()).also(heading, commands)
}

// The clauses of a declaration.
impl Declaration {
    const fn new(name: &'static str) -> Self {
        Self {
            name,
            listings: Vec::new(),
            summaries: Vec::new(),
            hidden: &[],
            transports: Transports::Both,
            own_client: None,
            prices_kafka: false,
            varying: &[],
            value: ValueKind::Plain,
            replaces: Vec::new(),
            needs: None,
            binds_every_transport: false,
            unplanned: None,
            without_variable: &[],
        }
    }

    /// Adds commands that have the option under another heading.
    fn also(mut self, heading: Heading, commands: Commands) -> Self {
        self.listings.push(Listing { commands, heading });
        self
    }

    /// Shows the option in the `-h` of these commands.
    fn summary(mut self, commands: Commands, text: &'static str) -> Self {
        self.summaries.push(Summary { commands, text });
        self
    }

    fn only(mut self, transports: Transports) -> Self {
        self.transports = transports;
        self
    }

    /// Says that the client `deltalake` lacks the option.
    fn own_client(self, lack: Lack) -> Self {
        self.own_client_if(values::is_any, lack)
    }

    /// Says that the client `deltalake` lacks some values of the option.
    fn own_client_if(mut self, has_value: fn(&str) -> bool, lack: Lack) -> Self {
        self.own_client = Some(OwnClient { has_value, lack });
        self
    }

    fn hidden_in(mut self, commands: Commands) -> Self {
        self.hidden = commands;
        self
    }

    fn prices_kafka(mut self) -> Self {
        self.prices_kafka = true;
        self
    }

    fn varies(self) -> Self {
        self.varies_in(&[SWEEPS])
    }

    fn varies_in(mut self, commands: Commands) -> Self {
        self.varying = commands;
        self
    }

    fn value(mut self, kind: ValueKind) -> Self {
        self.value = kind;
        self
    }

    fn replaces(mut self, others: &[impl Into<&'static str> + Copy]) -> Self {
        self.replaces = others.iter().map(|&other| other.into()).collect();
        self
    }

    fn needs(mut self, other: impl Into<&'static str>) -> Self {
        self.needs = Some(other.into());
        self
    }

    fn binds_every_transport(mut self) -> Self {
        self.binds_every_transport = true;
        self
    }

    fn unplanned(mut self, assumption: &'static str) -> Self {
        self.unplanned = Some(assumption);
        self
    }

    fn without_variable_in(mut self, commands: Commands) -> Self {
        self.without_variable = commands;
        self
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn the_declarations_name_exactly_the_options_of_each_command() {
        let mut mistakes = Vec::new();
        for command in Cli::definition().get_subcommands() {
            let parsed: BTreeSet<_> = command.get_arguments().filter_map(Arg::get_long).collect();
            let command = command.get_name();
            for name in &parsed {
                if !declared(name).is_taken_by(command) {
                    mistakes.push(format!("declare --{name} for `{command}`"));
                }
            }
            for option in all() {
                let is_named = option.is_taken_by(command) || option.summary_in(command).is_some();
                if is_named && !parsed.contains(option.name) {
                    mistakes.push(format!("`{command}` has no field for --{}", option.name));
                }
            }
        }
        assert!(
            mistakes.is_empty(),
            "see src/cli/declarations/options.rs: {mistakes:#?}"
        );
    }

    #[test]
    fn no_option_is_declared_twice() {
        let mut names = BTreeSet::new();
        for option in all() {
            assert!(names.insert(option.name), "--{}", option.name);
        }
    }
}
