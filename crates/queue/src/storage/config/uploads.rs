//! The encryption and checksum headers that some buckets demand of every PUT.

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};

use super::user_text::parse_switch;
use super::variables::Variables;

const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";
const KMS_KEY: &str = "AWS_SSE_KMS_KEY_ID";
const BUCKET_KEY: &str = "AWS_SSE_BUCKET_KEY_ENABLED";
const CHECKSUM: &str = "AWS_CHECKSUM_ALGORITHM";

/// How objects are uploaded, from the variables that delta-rs reads too:
/// `AWS_SERVER_SIDE_ENCRYPTION`, `AWS_SSE_KMS_KEY_ID`, `AWS_SSE_BUCKET_KEY_ENABLED` and
/// `AWS_CHECKSUM_ALGORITHM`.
#[derive(Clone, Debug)]
pub struct UploadSettings {
    encryption: Option<&'static str>,
    kms_key: Option<String>,
    bucket_key: Option<&'static str>,
    checksum: Option<&'static str>,
}

impl UploadSettings {
    /// The settings of every connection of this process. The error names the variable that is
    /// wrong.
    pub fn from_env() -> Result<Self, String> {
        Self::of(&Variables::default())
    }

    pub(crate) fn of(variables: &Variables) -> Result<Self, String> {
        let kms_key = variables.get(KMS_KEY).map(|key| key.trim().to_owned());
        let mut encryption = read_choice(
            variables,
            ENCRYPTION,
            &["AES256", "aws:kms", "aws:kms:dsse"],
        )?;
        if kms_key.is_some() {
            match encryption {
                Some("AES256") => return Err(format!("{KMS_KEY} needs {ENCRYPTION}=aws:kms")),
                Some(_) => {}
                None => encryption = Some("aws:kms"),
            }
        }
        Ok(Self {
            encryption,
            kms_key,
            bucket_key: read_switch(variables, BUCKET_KEY)?,
            checksum: read_choice(variables, CHECKSUM, &["SHA256"])?,
        })
    }

    /// The variable and the value of each setting that is in effect.
    fn as_variables(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let settings = [
            (ENCRYPTION, self.encryption),
            (KMS_KEY, self.kms_key.as_deref()),
            (BUCKET_KEY, self.bucket_key),
            (CHECKSUM, self.checksum),
        ];
        settings
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
    }

    /// The settings in effect, as variables; `None` if there are none.
    pub fn describe(&self) -> Option<String> {
        let assignments: Vec<_> = self
            .as_variables()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        if assignments.is_empty() {
            return None;
        }
        Some(assignments.join(" "))
    }

    /// Whether the settings make S3 call KMS for each object, unless the bucket has a bucket key by
    /// default.
    pub fn calls_kms(&self) -> bool {
        self.encryption
            .is_some_and(|encryption| calls_kms(encryption, self.bucket_key))
    }

    pub(in crate::storage) fn has_checksum(&self) -> bool {
        self.checksum.is_some()
    }

    /// Sets the encryption. The checksum is left to `PayloadSigner`.
    pub(in crate::storage) fn apply(
        self,
        mut builder: AmazonS3Builder,
    ) -> object_store::Result<AmazonS3Builder> {
        for (name, value) in self.as_variables().filter(|(name, _)| *name != CHECKSUM) {
            let key: AmazonS3ConfigKey = name.to_lowercase().parse()?;
            builder = builder.with_config(key, value);
        }
        Ok(builder)
    }
}

/// Reads a boolean variable, and spells its value as S3's headers do.
fn read_switch(variables: &Variables, name: &str) -> Result<Option<&'static str>, String> {
    let Some(given) = variables.get(name) else {
        return Ok(None);
    };
    match parse_switch(&given) {
        Some(true) => Ok(Some("true")),
        Some(false) => Ok(Some("false")),
        None => Err(format!("{name} is {given:?}; set it to true or false")),
    }
}

/// Reads a variable whose value must be one of `choices`, in any letter case.
fn read_choice(
    variables: &Variables,
    name: &str,
    choices: &[&'static str],
) -> Result<Option<&'static str>, String> {
    let Some(given) = variables.get(name) else {
        return Ok(None);
    };
    for choice in choices {
        if choice.eq_ignore_ascii_case(given.trim()) {
            return Ok(Some(choice));
        }
    }
    Err(format!(
        "{name} is {given:?}; set it to {}",
        choices.join(" or ")
    ))
}

/// Whether this kind of encryption, with this setting of the bucket key, calls KMS for each object.
pub(in crate::storage) fn calls_kms(encryption: &str, bucket_key: Option<&str>) -> bool {
    encryption == "aws:kms:dsse" || (encryption == "aws:kms" && bucket_key != Some("true"))
}
