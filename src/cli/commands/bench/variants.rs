//! Expands the options of a command into its variants: each combination of `--vary`, on each
//! transport, with each commit interval.

use std::collections::HashMap;

use super::SetupArgs;
use crate::base::exit::Failure;
use crate::cli::declarations::declared;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::vary;
use crate::spec::TransportKind;
use crate::spec::client::Client;
use crate::spec::setting::Setting;
use crate::spec::variant::{Variant, VariedOption};

/// The longest name of a directory that common file systems take, in bytes.
const MAX_DIRECTORY_BYTES: usize = 255;

/// The flags of one variant.
pub(crate) struct VariantArgs {
    pub(super) variant: Variant,
    pub(super) transport: TransportKind,
    pub(super) args: SetupArgs,
}

impl SetupArgs {
    /// A variant for each commit interval on Delta, and one on Kafka, as far as they are asked for.
    /// `varied` has the values that `--vary` gave to these flags.
    pub(crate) fn into_variants(self, varied: &Variant) -> Vec<VariantArgs> {
        let mut variants = Vec::new();
        if self.transport.has_delta() {
            let intervals = self.run.commit_intervals.all();
            for &interval in intervals {
                let mut variant = varied.clone();
                if intervals.len() > 1 {
                    variant.options.push(VariedOption::interval(interval));
                }
                let mut args = self.clone();
                args.run.commit_intervals.set(interval);
                variants.push(args.on(TransportKind::Delta, variant));
            }
        }
        if self.transport.has_kafka() {
            variants.push(self.on(TransportKind::Kafka, varied.clone()));
        }
        variants
    }

    fn on(self, transport: TransportKind, mut variant: Variant) -> VariantArgs {
        if self.run.client.client == Client::Deltalake {
            // The library runs only once for both values, since it has no group commit.
            variant = variant.without(Setting::GroupCommit);
        }
        if self.transport.has_delta() && self.transport.has_kafka() {
            // Each transport runs only once for all values of the other's options.
            variant
                .options
                .retain(|option| declared(option.setting).multiplies_runs_on(transport));
            variant.options.push(VariedOption::transport(transport));
        }
        VariantArgs {
            variant,
            transport,
            args: self,
        }
    }
}

/// The variants of `bench` or `plan`, each once.
pub(super) fn expand(given: &GivenOptions) -> Result<Vec<VariantArgs>, Failure> {
    let mut variants: Vec<VariantArgs> = Vec::new();
    // The keys are in lower case, since some file systems ignore case.
    let mut by_directory = HashMap::new();
    let varied = given.varied();
    for combination in &given.combinations {
        let args = SetupArgs::given_in(&combination.matches)?;
        for mut next in args.into_variants(&combination.variant) {
            // The options of `--vary` come first, in the user's order.
            next.variant.options.sort_by_key(|option| {
                let position = varied.iter().position(|&setting| setting == option.setting);
                position.unwrap_or(usize::MAX)
            });
            let directory = next.variant.directory().to_ascii_lowercase();
            let earlier = by_directory.insert(directory, next.variant.clone());
            if earlier.as_ref() != Some(&next.variant) {
                check_directory(&next.variant, earlier)?;
                variants.push(next);
            }
        }
    }
    if !varied.is_empty() {
        vary::check_count(variants.len())?;
    }
    Ok(variants)
}

/// Fails unless `variant` can have a directory of its own. `owner` is the variant that has
/// that directory already.
fn check_directory(variant: &Variant, owner: Option<Variant>) -> Result<(), Failure> {
    let directory = variant.directory();
    if directory.len() > MAX_DIRECTORY_BYTES {
        return Err(Failure::usage(format!(
            "--vary: {variant} is too long for the name of a directory; give shorter values"
        )));
    }
    if let Some(other) = owner {
        return Err(Failure::usage(format!(
            "--vary: {other} and {variant} would share the directory {directory}; leave one out, or rename it"
        )));
    }
    Ok(())
}

/// Names the variant in the failure of one of its checks.
pub(super) fn with_variant_name(variant: &Variant, mut failure: Failure) -> Failure {
    if !variant.workload().is_empty() {
        failure.message = format!("with {variant}: {}", failure.message);
    }
    failure
}
