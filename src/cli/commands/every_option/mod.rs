//! Whatever a user gives to `plan`, `bench`, `tune` or `capacity` takes effect, or is refused, or is
//! replaced or ignored by a rule of the declarations.

mod samples;

use std::collections::BTreeMap;
use std::ffi::OsString;

use self::samples::{Sample, Samples};
use super::Command;
use crate::cli::Job;
use crate::cli::declarations::commands::RUNS;
use crate::cli::declarations::declared;
use crate::cli::parsing::given_options::{GivenOptions, OptionOrigin};
use crate::cli::parsing::options::name_in;
use crate::cli::parsing::parse_command;
use crate::results::settings::Settings;
use crate::spec::setting::Setting;

/// The command and its options; `None` if they are refused.
fn parse(command: &str, flags: &[String]) -> Option<(Command, GivenOptions)> {
    let mut line = vec![OsString::from("s3mq"), command.into()];
    line.extend(flags.iter().map(OsString::from));
    match parse_command(&line) {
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
        let (command, given) = parse(command, flags)?;
        let mut whole = format!("{command:?}");
        let setup = match command {
            Command::Plan(args) => {
                return Some(Self {
                    whole: args.outputs(&given).ok()?,
                    ..Self::default()
                });
            }
            Command::Bench(args) => args.resolve(&given),
            Command::Tune(args) => args.resolve(&given).map(|tuning| tuning.setup),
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

/// The sample's context, and then the sample in place of what it replaces there.
fn flags_with(sample: &Sample) -> Vec<String> {
    let mut flags = sample.context.clone();
    flags.retain(|flag| name_in(flag) != Some(&sample.name));
    flags.push(sample.flag());
    flags
}

/// Why a flag alone breaks the rule; `None` if it keeps it.
fn fault_of_flag(command: &str, sample: &Sample) -> Option<&'static str> {
    let declaration = declared(&sample.name);
    let with = Effect::new(command, &with_rate(command, &flags_with(sample)));
    let (Some(with), Some(without)) = (
        with,
        Effect::new(command, &with_rate(command, &sample.context)),
    ) else {
        // A sample that a bench refuses would test nothing.
        let is_useless = command == "bench" && declaration.is_taken_by(command);
        return is_useless.then_some("has a sample that is refused");
    };

    if command == "plan" {
        return match (with == without, declaration.unplanned) {
            (true, None) => Some("has no effect, and no reason for that"),
            (false, Some(_)) => Some("has an effect, although it has a reason to have none"),
            _ => None,
        };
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
#[ignore = "slow"]
fn each_flag_takes_effect_or_is_refused() {
    // A store in the environment changes what some flags do, so the test needs a process without it.
    if std::env::var_os("MINIO_S3_ENDPOINT").is_some() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.args(["each_flag_takes_effect_or_is_refused", "--ignored"]);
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

/// Gives a command a file and a flag.
struct Pairs<'a> {
    command: &'a str,
    samples: &'a Samples,
    faults: Vec<String>,
}

impl<'a> Pairs<'a> {
    /// The options in force; `None` if they are refused. What the entries and the flag need is in the
    /// file too.
    fn merge(&self, entries: &[&Sample], flag: Option<&Sample>) -> Option<GivenOptions> {
        let mut names: Vec<_> = entries.iter().map(|entry| entry.name.as_str()).collect();
        let mut text: String = entries.iter().map(|entry| entry.entry()).collect();
        for sample in entries.iter().copied().chain(flag) {
            if let Some(name) = declared(&sample.name).needs
                && !names.contains(&name)
                && let Some(needed) = self.samples.all.iter().find(|other| other.name == name)
            {
                names.push(name);
                text += &needed.entry();
            }
        }
        if self.command == "tune" && !names.contains(&"rate") {
            text += "rate = 500\n";
        }

        let file = self.samples.directory.path().join("topic.toml");
        std::fs::write(&file, text).unwrap();
        let mut flags = vec![format!("--config={}", file.display())];
        flags.extend(flag.map(Sample::flag));
        parse(self.command, &flags).map(|(_, given)| given)
    }

    /// Spreads the entries that the command accepts over a few files that it accepts too. A flag is
    /// then paired with many entries at once.
    fn files(&self) -> Vec<Vec<&'a Sample>> {
        let mut files: Vec<Vec<&Sample>> = Vec::new();
        for entry in &self.samples.all {
            let fits = |file: &[&Sample]| self.merge(&[file, &[entry]].concat(), None).is_some();
            match files.iter_mut().find(|file| fits(file)) {
                Some(file) => file.push(entry),
                None if fits(&[]) => files.push(vec![entry]),
                None => {}
            }
        }
        files
    }

    /// Notes each entry that is lost without a rule for that. A refusal may be about one entry, so
    /// the others are tried without it.
    fn check(&mut self, entries: &[&Sample], flag: Option<&Sample>) {
        let Some(given) = self.merge(entries, flag) else {
            if entries.len() > 1 {
                let (first, second) = entries.split_at(entries.len() / 2);
                self.check(first, flag);
                self.check(second, flag);
            }
            return;
        };

        let name_of_flag = flag.map_or("", |flag| flag.name.as_str());
        if flag.is_some() && given.origin(name_of_flag) != OptionOrigin::Flag {
            self.faults
                .push(format!("{}: --{name_of_flag} is lost", self.command));
        }
        for entry in entries {
            let name = entry.name.as_str();
            let is_replaced =
                name == name_of_flag || declared(name_of_flag).replaces.contains(&name);
            let has_reason = declared(name).skip_of(self.command, entry.text()).is_some();
            // `tune` says that it keeps out of the directory of a bench.
            let is_directory_of_bench = self.command == "tune" && name == "output-dir";
            let is_kept = given.origin(name) == OptionOrigin::File || given.varies(name);
            if !(is_kept || is_replaced || has_reason || is_directory_of_bench) {
                let fault = format!("{}: `{name}` is lost beside --{name_of_flag}", self.command);
                self.faults.push(fault);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_entry_of_a_file_holds_beside_each_flag_or_is_refused() {
    let samples = Samples::new();
    for &command in RUNS {
        let mut pairs = Pairs {
            command,
            samples: &samples,
            faults: Vec::new(),
        };
        let files = pairs.files();
        assert!(files.concat().len() > 80, "{command}");

        for file in &files {
            pairs.check(file, None);
        }
        for flag in &samples.all {
            if pairs.merge(&[], Some(flag)).is_none() {
                continue;
            }
            for file in &files {
                pairs.check(file, Some(flag));
            }
        }
        assert!(pairs.faults.is_empty(), "{:#?}", pairs.faults);
    }
}

#[test]
fn an_option_without_effect_on_a_plan_removes_no_other() {
    for declaration in crate::cli::declarations::all() {
        for name in &declaration.replaces {
            let is_harmless = declaration.unplanned.is_none() || declared(name).unplanned.is_some();
            assert!(is_harmless, "--{} replaces --{name}", declaration.name);
        }
    }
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
