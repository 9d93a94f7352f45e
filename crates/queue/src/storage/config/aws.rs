//! The settings that all AWS tools share: `AWS_*` variables first, then the selected profile.

use std::collections::HashMap;

use aws_config::profile::{self, Profile, ProfileSet};
use aws_runtime::env_config::property::PropertiesKey;
use futures::FutureExt;

/// The variables that say which profile is selected and where its files are.
const PROFILE_VARIABLES: [&str; 4] = [
    "AWS_PROFILE",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "HOME",
];

#[derive(Default)]
pub(super) struct AwsSettings {
    pub(super) endpoint: Option<String>,
    pub(super) region: Option<String>,
    /// The path of a PEM file.
    pub(super) ca_bundle: Option<String>,
    pub(super) uses_fips: bool,
    pub(super) uses_dual_stack: bool,
}

impl AwsSettings {
    pub(super) fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        let profiles = profiles(&variable).unwrap_or_else(|problem| {
            tracing::warn!("no endpoint or region is taken from the AWS profile: {problem}");
            ProfileSet::default()
        });
        let property = |name| {
            profiles
                .get(name)
                .filter(|value| !value.is_empty())
                .map(str::to_owned)
        };
        let is_on = |name: &'static str| {
            let value =
                variable(&format!("AWS_{}", name.to_uppercase())).or_else(|| property(name));
            value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
        };
        Self {
            endpoint: variable("AWS_ENDPOINT_URL_S3")
                .or_else(|| variable("AWS_ENDPOINT_URL"))
                .or_else(|| service_endpoint(&profiles))
                .or_else(|| property("endpoint_url"))
                .filter(|_| !is_on("ignore_configured_endpoint_urls")),
            region: variable("AWS_REGION")
                .or_else(|| variable("AWS_DEFAULT_REGION"))
                .or_else(|| property("region")),
            ca_bundle: variable("AWS_CA_BUNDLE").or_else(|| property("ca_bundle")),
            uses_fips: is_on("use_fips_endpoint"),
            uses_dual_stack: is_on("use_dualstack_endpoint"),
        }
    }
}

/// The command that signs in for the selected profile, if its credentials come from signing in.
pub(in crate::storage) fn login_command(
    variable: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let profiles = profiles(variable).ok()?;
    source_profiles(&profiles).find_map(|profile| {
        let kinds = [
            ("login_session", "login"),
            ("sso_session", "sso login"),
            ("sso_start_url", "sso login"),
        ];
        let (_, command) = kinds
            .into_iter()
            .find(|(key, _)| profile.get(key).is_some())?;
        Some(format!("aws {command} --profile {}", profile.name()))
    })
}

/// The selected profile, and those that it takes a role from.
pub(in crate::storage) fn source_profiles(profiles: &ProfileSet) -> impl Iterator<Item = &Profile> {
    let selected = profiles.get_profile(profiles.selected_profile());
    let sources = std::iter::successors(selected, |profile| {
        profiles.get_profile(profile.get("source_profile")?)
    });
    // A profile may be its own source.
    sources.take(profiles.profiles().count())
}

pub(in crate::storage) fn profiles(
    variable: impl Fn(&str) -> Option<String>,
) -> Result<ProfileSet, String> {
    let set = PROFILE_VARIABLES
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), variable(name)?)));
    let environment = set.collect::<HashMap<_, _>>().into();
    // The SDK reads the files with blocking calls, so its future is ready at once.
    let profiles = profile::load(&Default::default(), &environment, &Default::default(), None)
        .now_or_never()
        .ok_or("its files can't be read")?
        .map_err(|error| crate::storage::one_line(&error))?;
    match profiles.selected_profile() {
        name if name == "default" || profiles.get_profile(name).is_some() => Ok(profiles),
        name => Err(format!("there is no profile `{name}`; check AWS_PROFILE")),
    }
}

/// The endpoint for S3 in the `[services]` section that the profile names.
fn service_endpoint(profiles: &ProfileSet) -> Option<String> {
    let section = PropertiesKey::builder()
        .section_key("services")
        .section_name(profiles.get("services")?);
    let key = section
        .property_name("s3")
        .sub_property_name("endpoint_url")
        .build()
        .ok()?;
    profiles.other_sections().get(&key).cloned()
}
