//! The host, the addressing and the region that a provider demands for a bucket.

use aws_sdk_s3::config::endpoint::{DefaultResolver, Params, ResolveEndpoint};
use futures::FutureExt;
use url::Url;

use super::aws::AwsSettings;
use super::{Addressing, ConfigError, Overrides};

/// The domain that `object_store` assumes if it is given no endpoint.
pub(super) const USUAL_DOMAIN: &str = "amazonaws.com";
const AWS_DOMAINS: [&str; 3] = [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu"];
const R2_DOMAIN: &str = ".r2.cloudflarestorage.com";

/// The fields of a [`Config`](super::Config) that say where requests go.
pub(super) struct Address {
    pub(super) endpoint: Option<Url>,
    pub(super) addressing: Addressing,
    pub(super) region: String,
}

impl Address {
    /// `endpoint` is the one that the user has configured. A provider's fixed requirements override
    /// the settings.
    pub(super) fn of(
        bucket: &str,
        endpoint: Option<Url>,
        overrides: &Overrides,
        aws: &AwsSettings,
    ) -> Result<Self, ConfigError> {
        let is_aws = endpoint.as_ref().is_none_or(is_of_aws);
        let zone = zone_of(bucket).filter(|_| is_aws);
        let host = endpoint
            .as_ref()
            .and_then(Url::host_str)
            .unwrap_or_default();
        let region = (zone.and_then(region_of_zone))
            .or_else(|| overrides.region.clone())
            // Cloudflare R2 refuses the regions of AWS, which a user's variables or profile may
            // have.
            .or_else(|| host.ends_with(R2_DOMAIN).then(|| "auto".to_owned()))
            .or_else(|| aws.region.clone())
            .unwrap_or_else(|| "us-east-1".to_owned());
        let addressing = match overrides.addressing {
            _ if zone.is_some() => Addressing::Virtual,
            // AWS's certificates cover only one label before the endpoint, so a name with dots
            // wouldn't match.
            _ if is_aws && bucket.contains('.') => Addressing::Path,
            Some(addressing) => addressing,
            None if endpoint.is_none() || (is_aws && host.starts_with("s3-fips.")) => {
                Addressing::Virtual
            }
            None => Addressing::Path,
        };
        let endpoint = match (endpoint, zone) {
            (None, _) => unusual_endpoint(bucket, &region, aws)?,
            (Some(url), Some(zone)) if !url.as_str().contains(&format!("{zone}.")) => {
                let problem = format!(
                    "is not that of the bucket's zone, {zone}, which is used if none is given"
                );
                return Err(ConfigError::Endpoint(url.to_string(), problem));
            }
            (Some(url), Some(_)) => Some(without_bucket(url, bucket)),
            (Some(url), None) => Some(url),
        };
        Ok(Self {
            endpoint,
            addressing,
            region,
        })
    }
}

/// Whether this is a host of S3, and not, say, a load balancer in front of MinIO.
pub(super) fn is_of_aws(endpoint: &Url) -> bool {
    let host = endpoint.host_str().unwrap_or_default();
    AWS_DOMAINS.iter().any(|domain| host.ends_with(domain))
        && host
            .split('.')
            .any(|label| matches!(label, "s3" | "s3-fips") || label.starts_with("s3express-"))
}

/// The endpoint by the rules of AWS's SDK, if it differs from the default of `object_store`: in
/// another partition, or with FIPS or IPv6.
fn unusual_endpoint(
    bucket: &str,
    region: &str,
    aws: &AwsSettings,
) -> Result<Option<Url>, ConfigError> {
    let none = |error: &dyn std::fmt::Display| {
        let name = format!("of AWS in {}", region.escape_debug());
        ConfigError::Endpoint(name, format!("is unknown ({error})"))
    };
    let params = Params::builder()
        .region(region)
        .use_fips(aws.uses_fips)
        .use_dual_stack(aws.uses_dual_stack)
        // Only the name of a directory bucket chooses an endpoint.
        .set_bucket(zone_of(bucket).map(|_| bucket.to_owned()))
        .build()
        .map_err(|error| none(&error))?;
    let resolver = DefaultResolver::new();
    let resolved = resolver
        .resolve_endpoint(&params)
        .now_or_never()
        .ok_or_else(|| none(&"no answer"))?;
    let url =
        Url::parse(resolved.map_err(|error| none(&error))?.url()).map_err(|error| none(&error))?;
    let is_usual = !aws.uses_fips
        && !aws.uses_dual_stack
        && url
            .host_str()
            .is_some_and(|host| host.ends_with(USUAL_DOMAIN));
    Ok((!is_usual).then(|| without_bucket(url, bucket)))
}

/// AWS writes the endpoint of a directory bucket with its name in front.
fn without_bucket(mut url: Url, bucket: &str) -> Url {
    let rest = url
        .host_str()
        .and_then(|host| host.strip_prefix(bucket)?.strip_prefix('.'))
        .map(str::to_owned);
    if let Some(rest) = rest {
        // This can't fail, since the suffix of a valid host name is valid.
        let _ = url.set_host(Some(&rest));
    }
    url
}

/// The zone in a directory bucket's name, `BASE--ZONE--x-s3`.
pub(super) fn zone_of(bucket: &str) -> Option<&str> {
    Some(bucket.strip_suffix("--x-s3")?.rsplit_once("--")?.1)
}

/// A zone's id begins with its region, abbreviated: `apne1-az4` is in `ap-northeast-1`.
fn region_of_zone(zone: &str) -> Option<String> {
    let (area, rest) = zone.split('-').next()?.split_at_checked(2)?;
    let (direction, number) = rest.split_at(rest.find(|c: char| c.is_ascii_digit())?);
    let direction = match direction {
        "n" => "north",
        "e" => "east",
        "s" => "south",
        "w" => "west",
        "c" => "central",
        "ne" => "northeast",
        "nw" => "northwest",
        "se" => "southeast",
        "sw" => "southwest",
        "ge" => "gov-east",
        "gw" => "gov-west",
        _ => return None,
    };
    Some(format!("{area}-{direction}-{number}"))
}
