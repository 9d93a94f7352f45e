//! A file, a variable and a flag give an option in the same way, and none is lost beside another.

use super::parse;
use super::samples::{Sample, Samples};
use crate::cli::declarations::commands::RUNS;
use crate::cli::declarations::declared;
use crate::cli::parsing::entry::OptionOrigin::{self, File, Flag, Variable};
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::options::{option_named, raw_values};
use crate::cli::parsing::sources::Variables;

/// A sample, and the way in which it is given.
#[derive(Clone, Copy)]
struct Given<'a> {
    sample: &'a Sample,
    origin: OptionOrigin,
}

fn all_from<'a>(origin: OptionOrigin, samples: &[&'a Sample]) -> Vec<Given<'a>> {
    let given = |&sample| Given { sample, origin };
    samples.iter().map(given).collect()
}

/// Gives samples to one command.
struct Trial<'a> {
    command: &'a str,
    samples: &'a Samples,
    faults: Vec<String>,
}

impl<'a> Trial<'a> {
    fn new(command: &'a str, samples: &'a Samples) -> Self {
        Self {
            command,
            samples,
            faults: Vec::new(),
        }
    }

    /// The options in force; `None` if they are refused. The file also has what the samples need.
    fn options(&self, given: &[Given]) -> Option<GivenOptions> {
        let mut text = String::new();
        let mut variables = Variables::new();
        let mut flags = Vec::new();
        for Given { sample, origin } in given {
            if *origin == Flag {
                flags.push(sample.flag());
            } else if *origin == Variable {
                variables.insert(sample.variable(), sample.text().into());
            } else {
                text += &sample.entry();
            }
        }

        let mut names: Vec<_> = given.iter().map(|one| one.sample.name.as_str()).collect();
        for one in given {
            if let Some(name) = declared(&one.sample.name).needs
                && !names.contains(&name)
                && let Some(needed) = self.samples.all.iter().find(|other| other.name == name)
            {
                names.push(name);
                text += &needed.entry();
            }
        }

        let file = self.samples.directory.path().join("topic.toml");
        std::fs::write(&file, text).unwrap();
        flags.push(format!("--config={}", file.display()));
        let (_, options) = parse(self.command, &flags, &variables)?;
        Some(options)
    }

    /// The values that the command takes a sample for; `None` if it refuses the sample.
    fn reading(&self, sample: &Sample, origin: OptionOrigin) -> Option<Vec<String>> {
        let options = self.options(&[Given { sample, origin }])?;
        let mut reading = Vec::new();
        if let Some(option) = option_named(&options.command, &sample.name)
            && options.origin(&sample.name) == origin
        {
            reading = raw_values(&options.matches, option);
        }
        reading.extend(options.varied().iter().map(ToString::to_string));
        Some(reading)
    }

    /// Spreads the samples that the command accepts over a few sets that it accepts too. One sample
    /// is then paired with many at once.
    fn sets(&self) -> Vec<Vec<&'a Sample>> {
        let mut sets: Vec<Vec<&Sample>> = Vec::new();
        for sample in &self.samples.all {
            let fits = |set: &[&Sample]| {
                let larger = [set, &[sample]].concat();
                self.options(&all_from(File, &larger)).is_some()
            };
            if !declared(&sample.name).is_taken_by(self.command) || !fits(&[]) {
                continue;
            }
            match sets.iter_mut().find(|set| fits(set)) {
                Some(set) => set.push(sample),
                None => sets.push(vec![sample]),
            }
        }
        sets
    }

    /// Notes each sample that is lost without a rule for that. A refusal may be about one of the
    /// `weaker` samples, so the others are tried without it.
    fn check(&mut self, weaker: &[Given], stronger: Given) {
        let Some(options) = self.options(&[weaker, &[stronger]].concat()) else {
            if weaker.len() > 1 {
                let (first, second) = weaker.split_at(weaker.len() / 2);
                self.check(first, stronger);
                self.check(second, stronger);
            }
            return;
        };

        let winner = stronger.sample.name.as_str();
        for Given { sample, origin } in weaker.iter().chain([&stronger]) {
            let name = sample.name.as_str();
            let is_replaced = name == winner || declared(winner).replaces.contains(&name);
            let holds = options.origin(name) == *origin || options.varies(name);
            let is_excused = is_replaced && *origin != stronger.origin;
            // The lists of `vary` become entries of the options that they name.
            let is_named = name == "vary" || is_named_as_ignored(sample, &options);
            if !holds && !is_excused && !is_named {
                self.faults.push(format!(
                    "{name} of a {origin:?} is lost beside {winner} of a {:?}",
                    stronger.origin
                ));
            }
        }
    }
}

fn is_named_as_ignored(sample: &Sample, options: &GivenOptions) -> bool {
    let words = format!("ignores {},", sample.variable());
    options.dropped.iter().any(|clause| clause.contains(&words))
}

#[test]
fn a_variable_does_what_the_entry_of_a_file_does() {
    let samples = Samples::new();
    for command in ["bench", "plan", "capacity", "check"] {
        let trial = Trial::new(command, &samples);
        for sample in &samples.all {
            let name = &sample.name;
            let declaration = declared(name);
            let from_file = trial.reading(sample, File);
            if !declaration.reads_variable_in(command) {
                let options = trial.options(&all_from(Variable, &[sample])).unwrap();
                assert!(is_named_as_ignored(sample, &options), "{command}: {name}");
                continue;
            }
            assert_eq!(
                trial.reading(sample, Variable),
                from_file,
                "{command}: {name}"
            );

            if !declaration.is_taken_by(command) {
                let is_refused = command == "capacity" && (name == "dry-run" || name == "vary");
                let skipped = (!is_refused).then(Vec::new);
                assert_eq!(from_file, skipped, "{command}: {name}");
            } else if let Some(from_flag) = trial.reading(sample, Flag) {
                assert_eq!(from_file, Some(from_flag), "{command}: {name}");
            }
        }
    }
}

/// Pairs each option with all others. The weaker and the stronger origin take turns, so three seeds
/// give each pair in each way.
#[test]
fn seeds_each_option_holds_beside_each_other_one_or_is_refused() {
    const ORIGINS: [[OptionOrigin; 2]; 3] = [[File, Flag], [File, Variable], [Variable, Flag]];
    let samples = Samples::new();
    for &command in RUNS {
        let mut trial = Trial::new(command, &samples);
        let sets = trial.sets();
        let accepted = sets.concat();
        assert!(accepted.len() > 50, "{command}");

        for seed in s3mq_testkit::seeds(0..1).take(ORIGINS.len()) {
            for (index, &sample) in accepted.iter().enumerate() {
                let [weaker, origin] = ORIGINS[(index + seed as usize) % ORIGINS.len()];
                let stronger = Given { sample, origin };
                let alone = trial.options(&[stronger]);
                if alone.is_none_or(|options| is_named_as_ignored(sample, &options)) {
                    continue;
                }
                for set in &sets {
                    trial.check(&all_from(weaker, set), stronger);
                }
            }
        }
        assert!(trial.faults.is_empty(), "{command}: {:#?}", trial.faults);
    }
}

#[test]
fn an_option_that_a_command_skips_replaces_none_of_its_own() {
    for declaration in crate::cli::declarations::all() {
        let is_shared = RUNS.iter().any(|command| declaration.is_taken_by(command));
        if !is_shared {
            continue;
        }
        for command in RUNS {
            for name in &declaration.replaces {
                let is_harmless =
                    declaration.is_taken_by(command) || !declared(name).is_taken_by(command);
                assert!(is_harmless, "--{} replaces --{name}", declaration.name);
            }
        }
    }
}
