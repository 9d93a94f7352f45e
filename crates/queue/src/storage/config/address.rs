//! The host, the addressing and the region that a provider demands for a bucket.

use std::error::Error;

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
    /// Completes the `endpoint` that the user has configured. A provider's fixed requirements
    /// override the user's settings.
    pub(super) fn resolve(
        bucket: &str,
        endpoint: Option<Url>,
        overrides: &Overrides,
        aws: &AwsSettings,
    ) -> Result<Self, ConfigError> {
        let region = choose_region(bucket, endpoint.as_ref(), overrides, aws);
        let addressing = choose_addressing(bucket, endpoint.as_ref(), overrides);
        let zone = zone_on_aws(bucket, endpoint.as_ref());
        let endpoint = match (endpoint, zone) {
            (None, _) => unusual_endpoint(bucket, &region, aws)?,
            (Some(url), Some(zone)) => Some(zonal_endpoint(url, bucket, zone)?),
            (Some(url), None) => Some(url),
        };
        Ok(Self {
            endpoint,
            addressing,
            region,
        })
    }
}

/// The region that requests are signed for.
fn choose_region(
    bucket: &str,
    endpoint: Option<&Url>,
    overrides: &Overrides,
    aws: &AwsSettings,
) -> String {
    if let Some(zone) = zone_on_aws(bucket, endpoint)
        && let Some(region) = region_of_zone(zone)
    {
        return region;
    }
    if let Some(region) = &overrides.region {
        return region.clone();
    }
    // Cloudflare R2 refuses the regions of AWS, which a user's variables or profile may have.
    if endpoint.is_some_and(|url| host_of(url).ends_with(R2_DOMAIN)) {
        return "auto".to_owned();
    }
    aws.region.as_deref().unwrap_or("us-east-1").to_owned()
}

/// Whether requests have the bucket in their path or in the host's name.
fn choose_addressing(bucket: &str, endpoint: Option<&Url>, overrides: &Overrides) -> Addressing {
    if zone_on_aws(bucket, endpoint).is_some() {
        return Addressing::Virtual;
    }
    let is_aws = endpoint.is_none_or(is_aws_s3);
    // AWS's certificates cover only one label before the endpoint, so they wouldn't match a host
    // that begins with a bucket's name with dots.
    if is_aws && bucket.contains('.') {
        return Addressing::Path;
    }
    if let Some(addressing) = overrides.addressing {
        return addressing;
    }
    match endpoint {
        None => Addressing::Virtual,
        Some(url) if is_aws && host_of(url).starts_with("s3-fips.") => Addressing::Virtual,
        Some(_) => Addressing::Path,
    }
}

/// Checks the endpoint that the user has given for a directory bucket in `zone`.
fn zonal_endpoint(url: Url, bucket: &str, zone: &str) -> Result<Url, ConfigError> {
    if !url.as_str().contains(&format!("{zone}.")) {
        let problem =
            format!("is not that of the bucket's zone, {zone}, which is used if none is given");
        return Err(ConfigError::Endpoint(url.to_string(), problem));
    }
    Ok(without_bucket(url, bucket))
}

fn host_of(url: &Url) -> &str {
    url.host_str().unwrap_or_default()
}

/// Whether the endpoint is Amazon S3. A domain of AWS doesn't prove that, because the host may be a
/// load balancer in front of MinIO.
pub(super) fn is_aws_s3(endpoint: &Url) -> bool {
    let host = host_of(endpoint);
    let has_aws_domain = AWS_DOMAINS.iter().any(|domain| host.ends_with(domain));
    has_aws_domain && host.split('.').any(is_s3_label)
}

fn is_s3_label(label: &str) -> bool {
    matches!(label, "s3" | "s3-fips") || label.starts_with("s3express-")
}

/// The endpoint on AWS, if it differs from the default of `object_store`. It differs with FIPS,
/// with IPv6, and in another partition of AWS, such as China.
fn unusual_endpoint(
    bucket: &str,
    region: &str,
    aws: &AwsSettings,
) -> Result<Option<Url>, ConfigError> {
    let url = sdk_endpoint(bucket, region, aws).map_err(|error| {
        let name = format!("of AWS in {}", region.escape_debug());
        ConfigError::Endpoint(name, format!("is unknown ({error})"))
    })?;
    if !aws.uses_fips && !aws.uses_dual_stack && host_of(&url).ends_with(USUAL_DOMAIN) {
        return Ok(None);
    }
    Ok(Some(without_bucket(url, bucket)))
}

/// The endpoint by the rules of AWS's SDK.
fn sdk_endpoint(
    bucket: &str,
    region: &str,
    aws: &AwsSettings,
) -> Result<Url, Box<dyn Error + Send + Sync>> {
    let mut builder = Params::builder()
        .region(region)
        .use_fips(aws.uses_fips)
        .use_dual_stack(aws.uses_dual_stack);
    // The endpoint depends on the bucket's name only for a directory bucket.
    if zone_of(bucket).is_some() {
        builder = builder.bucket(bucket);
    }
    let params = builder.build()?;

    let resolver = DefaultResolver::new();
    let Some(resolved) = resolver.resolve_endpoint(&params).now_or_never() else {
        return Err("no answer".into());
    };
    let endpoint = resolved?;
    Ok(Url::parse(endpoint.url())?)
}

/// Removes the bucket's name from the front of the host. AWS writes the endpoint of a directory
/// bucket in that form, but our clients add the name themselves.
fn without_bucket(mut url: Url, bucket: &str) -> Url {
    let host = host_of(&url).to_owned();
    if let Some(rest) = host.strip_prefix(&format!("{bucket}.")) {
        // This can't fail, since the suffix of a valid host name is valid.
        let _ = url.set_host(Some(rest));
    }
    url
}

/// The zone in a directory bucket's name, `BASE--ZONE--x-s3`.
pub(super) fn zone_of(bucket: &str) -> Option<&str> {
    let (_base, zone) = bucket.strip_suffix("--x-s3")?.rsplit_once("--")?;
    Some(zone)
}

/// The zone of a directory bucket; `None` if the endpoint belongs to another provider than AWS.
fn zone_on_aws<'a>(bucket: &'a str, endpoint: Option<&Url>) -> Option<&'a str> {
    if endpoint.is_none_or(is_aws_s3) {
        zone_of(bucket)
    } else {
        None
    }
}

/// A zone's id begins with its region, abbreviated: `apne1-az4` is in `ap-northeast-1`.
fn region_of_zone(zone: &str) -> Option<String> {
    let abbreviation = zone.split('-').next()?;
    let (area, rest) = abbreviation.split_at_checked(2)?;
    let first_digit = rest.find(|c: char| c.is_ascii_digit())?;
    let (direction, number) = rest.split_at(first_digit);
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
