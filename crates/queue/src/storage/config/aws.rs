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
        let sources = SettingSources {
            variable: &variable,
            profiles,
        };
        Self {
            endpoint: sources.endpoint(),
            region: variable("AWS_REGION")
                .or_else(|| variable("AWS_DEFAULT_REGION"))
                .or_else(|| sources.in_profile("region")),
            ca_bundle: sources.get("ca_bundle"),
            uses_fips: sources.is_on("use_fips_endpoint"),
            uses_dual_stack: sources.is_on("use_dualstack_endpoint"),
        }
    }
}

/// The variables and the profiles that settings are looked up in.
struct SettingSources<'a> {
    variable: &'a dyn Fn(&str) -> Option<String>,
    profiles: ProfileSet,
}

impl SettingSources<'_> {
    /// A setting such as `ca_bundle`, from `AWS_CA_BUNDLE` or else from the selected profile.
    fn get(&self, name: &str) -> Option<String> {
        self.in_environment(name).or_else(|| self.in_profile(name))
    }

    fn in_environment(&self, name: &str) -> Option<String> {
        (self.variable)(&format!("AWS_{}", name.to_uppercase()))
    }

    fn in_profile(&self, name: &str) -> Option<String> {
        match self.profiles.get(name)? {
            "" => None,
            value => Some(value.to_owned()),
        }
    }

    fn is_on(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    fn endpoint(&self) -> Option<String> {
        if self.is_on("ignore_configured_endpoint_urls") {
            return None;
        }
        self.in_environment("endpoint_url_s3")
            .or_else(|| self.in_environment("endpoint_url"))
            .or_else(|| service_endpoint(&self.profiles))
            .or_else(|| self.in_profile("endpoint_url"))
    }
}

/// The command that signs in for the selected profile, if its credentials come from signing in.
pub(in crate::storage) fn login_command(
    variable: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let profiles = profiles(variable).ok()?;
    for profile in source_profiles(&profiles) {
        // The name needs no quotes. The SDK ignores a profile whose name a shell would misread.
        let name = profile.name();
        if profile.get("login_session").is_some() {
            return Some(format!("aws login --profile {name}"));
        }
        if profile.get("sso_session").is_some() || profile.get("sso_start_url").is_some() {
            return Some(format!("aws sso login --profile {name}"));
        }
    }
    None
}

/// The selected profile, then its `source_profile`, and so on. A profile assumes its role with the
/// credentials of its source.
pub(in crate::storage) fn source_profiles(profiles: &ProfileSet) -> impl Iterator<Item = &Profile> {
    let selected = profiles.get_profile(profiles.selected_profile());
    let sources = std::iter::successors(selected, |profile| {
        profiles.get_profile(profile.get("source_profile")?)
    });
    // The length is limited, because a profile may be its own source.
    sources.take(profiles.profiles().count())
}

/// Reads the files of profiles. Fails if the user has selected a profile that they lack.
pub(in crate::storage) fn profiles(
    variable: impl Fn(&str) -> Option<String>,
) -> Result<ProfileSet, String> {
    let mut environment = HashMap::new();
    for name in PROFILE_VARIABLES {
        if let Some(value) = variable(name) {
            environment.insert(name.to_owned(), value);
        }
    }
    let environment = environment.into();

    // The SDK reads the files with blocking calls, so its future is ready at once.
    let profiles = profile::load(&Default::default(), &environment, &Default::default(), None)
        .now_or_never()
        .ok_or("its files can't be read")?
        .map_err(|error| crate::storage::one_line(&error))?;

    let name = profiles.selected_profile();
    if name != "default" && profiles.get_profile(name).is_none() {
        return Err(format!("there is no profile `{name}`; check AWS_PROFILE"));
    }
    Ok(profiles)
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
