//! Whatever a user gives to `plan`, `bench` or `capacity` takes effect, or is refused, or is replaced
//! or skipped by the rule in `parsing/resolve.rs`.

mod origins;
mod samples;

use std::collections::BTreeMap;
use std::ffi::OsString;

use self::samples::{Sample, Samples};
use super::Command;
use crate::cli::Job;
use crate::cli::declarations::commands::RUNS;
use crate::cli::declarations::declared;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::options::name_in;
use crate::cli::parsing::parse_command;
use crate::cli::parsing::sources::Variables;
use crate::results::settings::Settings;
use crate::spec::setting::Setting;

/// The command and its options; `None` if they are refused.
fn parse(
    command: &str,
    flags: &[String],
    variables: &Variables,
) -> Option<(Command, GivenOptions)> {
    let mut line = vec![OsString::from("s3mq"), command.into()];
    line.extend(flags.iter().map(OsString::from));
    match parse_command(&line, variables) {
        Ok(Job::Command(command, given)) => Some((*command, *given)),
        _ => None,
    }
}

/// What a command would do, as far as that is known before it sends a request.
#[derive(Default, PartialEq)]
struct Effect {
    /// All that a plan prints. For a run, this is only its parsed options and its rates, so it shows no
    /// more than that an option reaches the command.
    whole: String,
    /// The settings that each variant would store.
    stored: Vec<BTreeMap<String, String>>,
}

impl Effect {
    /// `None` if the flags are refused.
    fn new(command: &str, flags: &[String]) -> Option<Self> {
        let (command, given) = parse(command, flags, &Variables::new())?;
        let mut whole = format!("{command:?}");
        let setup = match command {
            Command::Plan(args) => {
                return Some(Self {
                    whole: args.outputs(&given).ok()?,
                    ..Self::default()
                });
            }
            Command::Bench(args) => args.resolve(&given),
            Command::Capacity(args) => args.resolve(&given).map(|search| search.setup),
            _ => unreachable!(),
        };
        let mut stored = Vec::new();
        for config in setup.ok()?.configs() {
            whole += &format!("{:?}", config.rates);
            stored.push(Settings::planned(&config.info).by_name());
        }
        Some(Self { whole, stored })
    }

    fn values_of(&self, setting: Setting) -> Vec<(&String, &String)> {
        let mut values = Vec::from_iter(self.stored.iter().flatten());
        values.retain(|(path, _)| format!("{path}.").starts_with(&format!("{}.", setting.field())));
        values
    }
}

/// The `flags` with a rate, if the command needs one that they lack.
fn with_rate(command: &str, flags: &[String]) -> Vec<String> {
    let mut all = flags.to_vec();
    let mut names = flags.iter().filter_map(|flag| name_in(flag));
    let has_rate = names.any(|name| name == "rate" || declared("rate").replaces.contains(&name));
    if command != "capacity" && !has_rate {
        all.push("--rate=500".to_owned());
    }
    all
}

/// A plan takes these options only to download a payload file from the store.
const FOR_DOWNLOADS: [&str; 4] = ["region", "addressing", "ca-cert", "insecure"];

/// Why a flag alone breaks the rule; `None` if it keeps it.
fn fault_of_flag(command: &str, sample: &Sample) -> Option<&'static str> {
    let declaration = declared(&sample.name);
    let mut context = sample.context.clone();
    context.retain(|flag| declared(name_in(flag).unwrap()).is_taken_by(command));
    let mut flags = context.clone();
    flags.retain(|flag| name_in(flag) != Some(&sample.name));
    flags.push(sample.flag());

    let Some(with) = Effect::new(command, &with_rate(command, &flags)) else {
        // A sample that a bench refuses would test nothing.
        let is_useless = command == "bench" && declaration.is_taken_by(command);
        return is_useless.then_some("has a sample that is refused");
    };
    let without = Effect::new(command, &with_rate(command, &context))?;

    if command == "plan" {
        let is_excused = FOR_DOWNLOADS.contains(&sample.name.as_str());
        return (with == without && !is_excused).then_some("has no effect, so take it from `plan`");
    }
    // Kafka's settings are stored once the cluster has answered.
    if let Ok(setting) = sample.name.parse()
        && !declaration.is_only_for_kafka()
        && with.values_of(setting) == without.values_of(setting)
    {
        return Some("doesn't change its stored field");
    }
    (with == without).then_some("has no effect")
}

#[test]
fn each_flag_takes_effect_or_is_refused() {
    // A store in the environment changes what some flags do, so the test needs a process without it.
    if std::env::var_os("MINIO_S3_ENDPOINT").is_some() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.arg("each_flag_takes_effect_or_is_refused");
        let output = test.env_clear().output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        return;
    }

    let samples = Samples::new();
    let mut faults = Vec::new();
    for &command in RUNS {
        for sample in &samples.all {
            if let Some(fault) = fault_of_flag(command, sample) {
                faults.push(format!("{command} --{} {fault}", sample.name));
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn a_plan_has_few_options() {
    let definition = crate::cli::Cli::definition();
    let options = definition.find_subcommand("plan").unwrap().get_arguments();
    let shown = options.filter(|option| !option.is_hide_set()).count();
    assert!(shown < 60, "{shown}");
}

#[test]
fn nothing_replaces_the_sample_the_keys_or_the_schema_of_a_user() {
    for declaration in crate::cli::declarations::all() {
        for own in [Setting::PayloadFile, Setting::Key, Setting::Schema] {
            assert!(
                !declaration.replaces.contains(&own.flag()),
                "{}",
                declaration.name
            );
        }
    }
}
