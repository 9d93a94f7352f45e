//! The encryption and checksum headers that some buckets demand of every PUT.

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};

use super::variables::Variables;

const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";
const KMS_KEY: &str = "AWS_SSE_KMS_KEY_ID";
const BUCKET_KEY: &str = "AWS_SSE_BUCKET_KEY_ENABLED";
const CHECKSUM: &str = "AWS_CHECKSUM_ALGORITHM";

/// How objects are uploaded, from the variables that delta-rs reads too:
/// `AWS_SERVER_SIDE_ENCRYPTION`, `AWS_SSE_KMS_KEY_ID`, `AWS_SSE_BUCKET_KEY_ENABLED` and
/// `AWS_CHECKSUM_ALGORITHM`.
#[derive(Clone, Debug)]
pub struct UploadSettings(Vec<(&'static str, String)>);

impl UploadSettings {
    /// The settings of every connection of this process. The error names the variable that is
    /// wrong.
    pub fn from_env() -> Result<Self, String> {
        Self::of(&Variables::default())
    }

    pub(crate) fn of(variables: &Variables) -> Result<Self, String> {
        let variable = |name| variables.get(name);
        let choice = |name, values: &[&'static str]| {
            let Some(given) = variable(name) else {
                return Ok(None);
            };
            let found = values
                .iter()
                .copied()
                .find(|value| value.eq_ignore_ascii_case(given.trim()));
            found
                .map(Some)
                .ok_or_else(|| format!("{name} is {given:?}; set it to {}", values.join(" or ")))
        };
        let key = variable(KMS_KEY);
        let encryption = match (
            choice(ENCRYPTION, &["AES256", "aws:kms", "aws:kms:dsse"])?,
            &key,
        ) {
            (Some("AES256"), Some(_)) => {
                return Err(format!("{KMS_KEY} needs {ENCRYPTION}=aws:kms"));
            }
            (None, Some(_)) => Some("aws:kms"),
            (encryption, _) => encryption,
        };
        let settings = [
            (ENCRYPTION, encryption),
            (KMS_KEY, key.as_deref().map(str::trim)),
            (BUCKET_KEY, choice(BUCKET_KEY, &["true", "false"])?),
            (CHECKSUM, choice(CHECKSUM, &["SHA256"])?),
        ];
        Ok(Self(
            settings
                .into_iter()
                .filter_map(|(name, value)| Some((name, value?.to_owned())))
                .collect(),
        ))
    }

    /// The settings in effect, as variables; `None` if there are none.
    pub fn describe(&self) -> Option<String> {
        self.0
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .reduce(|all, one| format!("{all} {one}"))
    }

    /// Whether the settings make S3 call KMS for each object, unless the bucket has a bucket key by
    /// default.
    pub fn calls_kms(&self) -> bool {
        let value = |name| {
            self.0
                .iter()
                .find(|(own, _)| *own == name)
                .map(|(_, value)| value.as_str())
        };
        value(ENCRYPTION).is_some_and(|encryption| calls_kms(encryption, value(BUCKET_KEY)))
    }

    pub(in crate::storage) fn apply(
        self,
        builder: AmazonS3Builder,
    ) -> object_store::Result<AmazonS3Builder> {
        self.0
            .into_iter()
            .try_fold(builder, |builder, (name, value)| {
                Ok(builder.with_config(name.to_lowercase().parse::<AmazonS3ConfigKey>()?, value))
            })
    }
}

/// Whether this kind of encryption, with this setting of the bucket key, calls KMS for each object.
pub(in crate::storage) fn calls_kms(encryption: &str, bucket_key: Option<&str>) -> bool {
    encryption == "aws:kms:dsse" || (encryption == "aws:kms" && bucket_key != Some("true"))
}
