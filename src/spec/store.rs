//! The kind and the traits of the store that a run measured. The analysis bases its decisions on
//! these values. It never uses the store's text description, which is only for display.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whose store it is, as far as answers depend on that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StoreKind {
    /// s3mq's own server, in the bench or as `s3mq serve`.
    Embedded,
    /// Amazon S3.
    Aws,
    /// A directory bucket of S3 Express One Zone.
    Express,
    /// Cloudflare R2.
    R2,
    /// Any other store, or Kafka.
    #[default]
    #[serde(other)]
    Other,
}

impl StoreKind {
    /// The name of the built-in store model that simulates this store, if there is one.
    pub(crate) fn model(self) -> Option<&'static str> {
        match self {
            Self::Aws => Some("s3-standard"),
            Self::Express => Some("s3-express"),
            _ => None,
        }
    }

    /// The store that the model with this `name` simulates.
    pub(crate) fn of_model(name: &str) -> Option<Self> {
        let mut stores = [Self::Aws, Self::Express].into_iter();
        stores.find(|store| store.model() == Some(name))
    }

    pub(crate) fn is_aws(self) -> bool {
        matches!(self, Self::Aws | Self::Express)
    }

    /// Whether users may have to provide this store's disks themselves.
    pub(crate) fn may_be_self_hosted(self) -> bool {
        self == Self::Other
    }

    /// The store's name within a sentence. `header` is its `Server` header.
    pub(crate) fn name(self, header: Option<&str>) -> &'static str {
        match self {
            Self::Embedded => "the embedded store",
            Self::Aws => "S3",
            Self::Express => "S3 Express",
            Self::R2 => "R2",
            Self::Other => header.and_then(known_product).unwrap_or("the store"),
        }
    }
}

/// The products that are recognized in a `Server` header, and then used as the store's name. Other
/// names in that header are ignored, because they may belong to a proxy.
const KNOWN_PRODUCTS: [&str; 7] = [
    "MinIO",
    "Silo",
    "SeaweedFS",
    "Ceph",
    "Garage",
    "RustFS",
    "Tigris",
];

/// Returns the entry of `KNOWN_PRODUCTS` with which a `Server` header begins.
fn known_product(header: &str) -> Option<&'static str> {
    KNOWN_PRODUCTS
        .into_iter()
        .find(|product| header.starts_with(product))
}

/// What a store is, and what was done to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct StoreTraits {
    /// Whose store it is.
    pub(crate) kind: StoreKind,
    /// Whether a latency model set the store's times.
    pub(crate) is_modelled: bool,
    /// Whether faults were injected.
    pub(crate) has_faults: bool,
    /// Whether the store was reached without a network.
    #[serde(default)]
    pub(crate) is_on_loopback: bool,
}

/// The product name that the embedded server sends in its `Server` header.
const OWN_PRODUCT: &str = "s3mq";

/// The type of a bucket, as S3 names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BucketType {
    GeneralPurpose,
    /// A bucket of S3 Express One Zone.
    Directory,
}

impl StoreTraits {
    /// Infers a store's traits from its address. `host` is `None` on AWS.
    pub(crate) fn at(host: Option<&str>, bucket_type: BucketType) -> Self {
        let kind = match host {
            _ if bucket_type == BucketType::Directory => StoreKind::Express,
            None => StoreKind::Aws,
            Some(host) if host.ends_with(".r2.cloudflarestorage.com") => StoreKind::R2,
            Some(_) => StoreKind::Other,
        };
        Self {
            kind,
            is_on_loopback: host.is_some_and(is_loopback),
            ..Self::default()
        }
    }

    /// Whether the store is s3mq's own server with a latency model.
    pub(crate) fn is_simulated(self) -> bool {
        self.kind == StoreKind::Embedded && self.is_modelled
    }

    /// Adds the traits that the store's `Server` header reveals. The header has the form
    /// `PRODUCT/VERSION`. s3mq's own server or proxy appends a comment such as
    /// `(modelled: s3-express; faults injected)`.
    pub(crate) fn with_header(self, header: Option<&str>) -> Self {
        let header = header.unwrap_or_default();
        let product = header.split(['/', ' ']).next();
        let kind = match product {
            Some(OWN_PRODUCT) => StoreKind::Embedded,
            Some("AmazonS3") if !self.kind.is_aws() => StoreKind::Aws,
            _ => self.kind,
        };
        Self {
            kind,
            is_modelled: self.is_modelled || has_note(header, "modelled"),
            has_faults: self.has_faults || has_note(header, "faults injected"),
            ..self
        }
    }
}

/// Whether a URL's host is a loopback address. URLs enclose IPv6 addresses in brackets.
fn is_loopback(host: &str) -> bool {
    if host == "localhost" {
        return true;
    }
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    address.is_ok_and(|address| address.is_loopback())
}

/// Whether the parenthesized comment of a `Server` header contains the item `name`, such as
/// `faults injected`.
fn has_note(header: &str, name: &str) -> bool {
    let mut notes = header.split(['(', ';', ':', ')']).skip(1);
    notes.any(|note| note.trim() == name)
}

/// Extracts the name of the latency model from the embedded server's `Server` header.
pub(crate) fn model_in_header(header: &str) -> Option<&str> {
    let (_, name) = header.split_once("(modelled: ")?;
    name.split([';', ')']).next()
}

/// The name of the latency model in a `Server` header, if the server has an outdated version of
/// that model. The models of S3 were refitted in 0.1.7, but kept their names.
pub(crate) fn refitted_model(header: &str) -> Option<&str> {
    let (patch, _) = header.strip_prefix("s3mq/0.1.")?.split_once(' ')?;
    let patch: u32 = patch.parse().ok()?;
    if patch >= 7 {
        return None;
    }
    model_in_header(header).filter(|name| ["s3-standard", "s3-express"].contains(name))
}

/// Normalizes a `Server` header for comparing runs. The embedded server's version is removed,
/// because it changes with the build. The version is kept if the server's latency model was
/// refitted in a later release.
pub(crate) fn comparable_header(header: &str) -> String {
    if refitted_model(header).is_some() {
        return header.to_owned();
    }
    let Some((OWN_PRODUCT, version_and_comment)) = header.split_once('/') else {
        return header.to_owned();
    };
    match version_and_comment.split_once(' ') {
        Some((_, comment)) => format!("{OWN_PRODUCT} {comment}"),
        None => OWN_PRODUCT.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::StoreKind::*;
    use super::*;

    #[test]
    fn a_store_is_known_by_its_host_and_its_header() {
        struct Case {
            host: &'static str,
            header: Option<&'static str>,
            kind: StoreKind,
            is_modelled: bool,
            has_faults: bool,
        }
        let cases = [
            Case {
                host: "id.r2.cloudflarestorage.com",
                header: Some("cloudflare"),
                kind: R2,
                is_modelled: false,
                has_faults: false,
            },
            Case {
                host: "gateway",
                header: Some("AmazonS3"),
                kind: Aws,
                is_modelled: false,
                has_faults: false,
            },
            Case {
                host: "proxy",
                header: Some("MinIO (faults injected)"),
                kind: Other,
                is_modelled: false,
                has_faults: true,
            },
            Case {
                host: "localhost",
                header: Some("s3mq/0.1.0 (modelled: s3-express)"),
                kind: Embedded,
                is_modelled: true,
                has_faults: false,
            },
            Case {
                host: "localhost",
                header: Some("s3mq/0.1.0 (modelled: a; faults injected)"),
                kind: Embedded,
                is_modelled: true,
                has_faults: true,
            },
        ];

        for case in cases {
            let Case { host, header, .. } = case;
            let traits =
                StoreTraits::at(Some(host), BucketType::GeneralPurpose).with_header(header);

            let expected = StoreTraits {
                kind: case.kind,
                is_modelled: case.is_modelled,
                has_faults: case.has_faults,
                is_on_loopback: host == "localhost",
            };
            assert_eq!(traits, expected, "{host}, {header:?}");
        }
    }

    #[test]
    fn a_directory_bucket_behind_a_gateway_is_s3_express() {
        let traits = StoreTraits::at(Some("gateway"), BucketType::Directory);
        assert_eq!(traits.with_header(Some("AmazonS3")).kind, Express);
    }

    #[test]
    fn loopback_addresses_are_recognized() {
        for host in ["127.0.0.1", "[::1]"] {
            let traits = StoreTraits::at(Some(host), BucketType::GeneralPurpose);
            assert!(traits.is_on_loopback, "{host}");
        }
    }

    #[test]
    fn silo_is_named_by_its_server_header() {
        let header = Some("Silo");
        let traits = StoreTraits::default().with_header(header);
        assert_eq!(traits.kind, Other);
        assert_eq!(traits.kind.name(header), "Silo");
        assert_eq!(traits.kind.name(Some("nginx")), "the store");
    }

    #[test]
    fn only_the_version_of_the_own_server_is_not_compared() {
        assert_eq!(comparable_header("s3mq/0.2.0"), "s3mq");
        assert_eq!(
            comparable_header("s3mq/0.1.0 (modelled: a)"),
            "s3mq (modelled: a)"
        );
        assert_eq!(comparable_header("nginx/1.2"), "nginx/1.2");
    }
}
