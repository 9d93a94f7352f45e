use std::assert_matches;

use super::*;

fn minio(name: &str) -> Option<String> {
    let value = match name {
        "MINIO_S3_ENDPOINT" => "http://127.0.0.1:9000/",
        "MINIO_S3_BUCKET" => "queue",
        "MINIO_S3_ACCESS_KEY" => "key",
        "MINIO_S3_SECRET_ACCESS_KEY" => "very-secret",
        _ => return None,
    };
    Some(value.to_owned())
}

#[test]
fn minio_is_read_from_its_variables() {
    let config = Config::resolve(Backend::Minio, &Overrides::default(), minio).unwrap();

    assert_eq!(config.describe(), "bucket `queue` at http://127.0.0.1:9000");
    assert_eq!(config.region, "us-east-1");
    assert!(config.unsigned_payload());
    assert!(config.plain_http());
    assert!(config.path_style());
    assert!(!format!("{config:?}").contains("very-secret"));
}

#[test]
fn each_missing_variable_is_named() {
    for missing in [
        "MINIO_S3_ENDPOINT",
        "MINIO_S3_BUCKET",
        "MINIO_S3_ACCESS_KEY",
        "MINIO_S3_SECRET_ACCESS_KEY",
    ] {
        let environment = |name: &str| {
            if name == missing {
                Some(String::new())
            } else {
                minio(name)
            }
        };
        let error =
            Config::resolve(Backend::Minio, &Overrides::default(), environment).unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with(&format!("{missing} is not set")),
            "{error}"
        );
    }
    let error = Config::resolve(Backend::S3, &Overrides::default(), |_| None).unwrap_err();
    assert!(error.to_string().contains("AWS_S3_BUCKET"), "{error}");
}

#[test]
fn half_a_key_is_refused() {
    let environment = |name: &str| match name {
        "AWS_S3_BUCKET" => Some("queue".to_owned()),
        "AWS_S3_ACCESS_KEY" => Some("key".to_owned()),
        _ => None,
    };
    let error = Config::resolve(Backend::S3, &Overrides::default(), environment).unwrap_err();
    assert!(
        error.to_string().contains("AWS_S3_SECRET_ACCESS_KEY"),
        "{error}"
    );
}

#[test]
fn without_keys_s3_uses_the_default_chain() {
    let environment = |name: &str| (name == "AWS_S3_BUCKET").then(|| "queue".to_owned());
    let config = Config::resolve(Backend::S3, &Overrides::default(), environment).unwrap();

    assert_eq!(config.credentials, Credentials::Chain);
    assert!(config.endpoint.is_none());
    assert!(config.unsigned_payload());
}

#[test]
fn malformed_endpoints_are_refused_without_echoing_a_password() {
    for endpoint in [
        "127.0.0.1:9000",
        "localhost",
        "ftp://host",
        "http://",
        "http://u:hunter2@host",
        "u:hunter2@host:9000",
        "u:hunter2@x://host",
        "ftp://u:hunter2@host",
        "http://h/?q=1",
        "http://[::1",
    ] {
        let overrides = Overrides {
            endpoint: Some(endpoint.to_owned()),
            ..Overrides::default()
        };
        let error = Config::resolve(Backend::Minio, &overrides, minio).unwrap_err();
        assert_matches!(error, ConfigError::Endpoint { .. }, "{endpoint}: {error}");
        assert!(!error.to_string().contains("hunter2"), "{error}");
    }
}

#[test]
fn only_loopback_and_tls_leave_bodies_unsigned() {
    for (endpoint, unsigned) in [
        ("http://127.0.0.1:1", true),
        ("http://[::1]:1", true),
        ("http://localhost:1", true),
        ("https://minio.example", true),
        ("http://minio.example:9000", false),
    ] {
        let overrides = Overrides {
            endpoint: Some(endpoint.to_owned()),
            ..Overrides::default()
        };
        let config = Config::resolve(Backend::Minio, &overrides, minio).unwrap();
        assert_eq!(config.unsigned_payload(), unsigned, "{endpoint}");
    }
}

#[test]
fn certificates_are_for_https_and_authorities_have_to_be_some() {
    let resolve = |endpoint: &str, trust| {
        let overrides = Overrides {
            endpoint: Some(endpoint.to_owned()),
            trust,
            ..Overrides::default()
        };
        Config::resolve(Backend::Minio, &overrides, minio)
    };
    let nothing = || Trust::Also((*b"no certificate").into());

    assert_matches!(
        resolve("http://h", Trust::Anyone),
        Err(ConfigError::NoCertificates(_))
    );
    assert_matches!(
        resolve("http://h", nothing()),
        Err(ConfigError::NoCertificates(_))
    );
    assert_matches!(
        resolve("https://h", nothing()),
        Err(ConfigError::Authorities(_))
    );

    let insecure = resolve("https://h", Trust::Anyone).unwrap();
    assert_eq!(
        insecure.describe(),
        "bucket `queue` at https://h, certificates not checked"
    );
}

#[test]
fn bucket_names_follow_the_rules() {
    for name in ["ab", "Bucket", "a_b", "-ab", "ab-", "a..b", &"x".repeat(64)] {
        assert!(validate_bucket(name.to_owned()).is_err(), "{name}");
    }
    assert!(validate_bucket("my-bucket.2026".to_owned()).is_ok());
}

#[test]
fn aws_variables_come_before_the_profile() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let profiles = "[default]\nregion = eu-west-1\nendpoint_url = http://profile\n\
                    [profile other]\nendpoint_url = http://profile\nservices = own\n\
                    [services own]\ns3 =\n  endpoint_url = http://service\n";
    std::fs::write(&file, profiles).unwrap();

    let mut variables = vec![("AWS_S3_BUCKET", "queue")];
    for (added, host, region) in [
        (
            ("AWS_CONFIG_FILE", file.path().to_str().unwrap()),
            Some("profile"),
            "eu-west-1",
        ),
        (
            ("AWS_DEFAULT_REGION", "eu-west-2"),
            Some("profile"),
            "eu-west-2",
        ),
        (("AWS_PROFILE", "other"), Some("service"), "eu-west-2"),
        (("AWS_ENDPOINT_URL", "http://all"), Some("all"), "eu-west-2"),
        (
            ("AWS_ENDPOINT_URL_S3", "http://s3"),
            Some("s3"),
            "eu-west-2",
        ),
        (
            ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true"),
            None,
            "eu-west-2",
        ),
    ] {
        variables.push(added);
        let get = |name: &str| {
            variables
                .iter()
                .find(|(variable, _)| *variable == name)
                .map(|&(_, value)| value.to_owned())
        };
        let config = Config::resolve(Backend::S3, &Overrides::default(), get).unwrap();

        let found_host = config.endpoint.as_ref().and_then(Url::host_str);
        assert_eq!(found_host, host, "with {added:?}");
        assert_eq!(config.region, region, "with {added:?}");
    }
}

/// Where the requests for a bucket go, and the region that they are signed for. `settings` are
/// variables, and overrides by their names.
fn address(bucket: &str, settings: &str) -> Result<String, ConfigError> {
    let get = |name: &str| {
        settings
            .split(' ')
            .find_map(|set| Some(set.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
    };
    let overrides = Overrides {
        bucket: Some(bucket.to_owned()),
        endpoint: get("endpoint"),
        region: get("region"),
        addressing: get("path").map(|is| {
            if is == "true" {
                Addressing::Path
            } else {
                Addressing::Virtual
            }
        }),
        ..Overrides::default()
    };
    let config = Config::resolve(Backend::S3, &overrides, get)?;
    // A bench gives its children what it has resolved.
    let resolved = Overrides {
        endpoint: config.endpoint.as_ref().map(Url::to_string),
        region: Some(config.region.clone()),
        addressing: Some(config.addressing),
        ..overrides
    };
    assert_eq!(
        format!("{:?}", Config::resolve(Backend::S3, &resolved, get)?),
        format!("{config:?}")
    );
    let url = match config.bucket_endpoint() {
        Some(_) => config.bucket_url(),
        None => format!("{:?}", config.addressing),
    };
    Ok(format!(
        "{} {}",
        url.trim_start_matches("https://"),
        config.region
    ))
}

#[test]
fn a_directory_bucket_is_at_the_host_and_in_the_region_of_its_zone() {
    let bucket = "a--b--usw2-az1--x-s3";
    let host = "s3express-usw2-az1.us-west-2.amazonaws.com";
    for settings in [
        "",
        "AWS_REGION=eu-west-1",
        "region=us-east-1 path=true",
        &format!("endpoint=https://{host}"),
        &format!("AWS_ENDPOINT_URL=https://{bucket}.{host} path=true"),
    ] {
        assert_eq!(
            address(bucket, settings).unwrap(),
            format!("{bucket}.{host}/ us-west-2"),
            "{settings}"
        );
    }

    for (zone, region) in [
        ("use1-az4", "us-east-1"),
        ("apne1-az4", "ap-northeast-1"),
        ("aps1-az3", "ap-south-1"),
        ("eun1-az2", "eu-north-1"),
        ("usw2-lax1-az1", "us-west-2"),
        ("xyz1-az1", "as-given-1"),
    ] {
        let found = address(&format!("a--{zone}--x-s3"), "AWS_REGION=as-given-1").unwrap();
        let ending = format!("s3express-{zone}.{region}.amazonaws.com/ {region}");
        assert!(found.ends_with(&ending), "{found}");
    }

    let error = address(bucket, "endpoint=https://s3.us-west-2.amazonaws.com").unwrap_err();
    assert!(error.to_string().contains("zone, usw2-az1"), "{error}");

    assert_eq!(
        address(bucket, "endpoint=https://own").unwrap(),
        format!("own/{bucket} us-east-1")
    );
    assert_eq!(address("a--usw2-az1", "").unwrap(), "Virtual us-east-1");
}

#[test]
fn on_aws_a_name_with_dots_is_in_the_path() {
    for (settings, expected) in [
        ("", "Path us-east-1"),
        ("path=false", "Path us-east-1"),
        (
            "endpoint=https://s3.amazonaws.com path=false",
            "s3.amazonaws.com/a.b us-east-1",
        ),
        (
            "region=cn-north-1",
            "s3.cn-north-1.amazonaws.com.cn/a.b cn-north-1",
        ),
        (
            "endpoint=https://s3-own.elb.amazonaws.com path=false",
            "a.b.s3-own.elb.amazonaws.com/ us-east-1",
        ),
    ] {
        assert_eq!(address("a.b", settings).unwrap(), expected, "{settings}");
    }
}

#[test]
fn partitions_fips_and_dual_stack_have_hosts_of_their_own() {
    for (settings, expected) in [
        ("AWS_REGION=us-gov-west-1", "Virtual us-gov-west-1"),
        (
            "AWS_REGION=cn-north-1",
            "queue.s3.cn-north-1.amazonaws.com.cn/ cn-north-1",
        ),
        (
            "region=eusc-de-east-1",
            "queue.s3.eusc-de-east-1.amazonaws.eu/ eusc-de-east-1",
        ),
        (
            "AWS_USE_FIPS_ENDPOINT=true",
            "queue.s3-fips.us-east-1.amazonaws.com/ us-east-1",
        ),
        (
            "endpoint=https://s3-fips.us-east-1.amazonaws.com",
            "queue.s3-fips.us-east-1.amazonaws.com/ us-east-1",
        ),
        (
            "AWS_USE_DUALSTACK_ENDPOINT=TRUE",
            "queue.s3.dualstack.us-east-1.amazonaws.com/ us-east-1",
        ),
        (
            "AWS_USE_FIPS_ENDPOINT=true endpoint=https://own",
            "own/queue us-east-1",
        ),
    ] {
        assert_eq!(address("queue", settings).unwrap(), expected, "{settings}");
    }

    let error = address("queue", "region=cn-north-1 AWS_USE_FIPS_ENDPOINT=true").unwrap_err();
    assert!(
        error.to_string().contains("does not support FIPS"),
        "{error}"
    );
}

#[test]
fn r2_gets_no_region_that_is_meant_for_aws() {
    let host = "id.eu.r2.cloudflarestorage.com";
    for (settings, region) in [
        ("", "auto"),
        ("AWS_REGION=eu-west-1", "auto"),
        ("region=weur", "weur"),
    ] {
        let found = address("queue", &format!("endpoint=https://{host} {settings}")).unwrap();
        assert_eq!(found, format!("{host}/queue {region}"));
    }
}

#[test]
fn the_login_is_that_of_the_profile_which_has_the_session() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let profiles = "[default]\nlogin_session = me\n[profile work]\nsso_session = ours\n\
                    [profile role]\nsource_profile = work\n[profile keys]\nsource_profile = keys\n\
                    [profile a b]\nlogin_session = me\n[profile $a]\nlogin_session = me\n";
    std::fs::write(&file, profiles).unwrap();
    for (profile, command) in [
        ("default", Some("aws login --profile default")),
        ("role", Some("aws sso login --profile work")),
        ("keys", None),
        ("a b", None),
        ("$a", None),
    ] {
        let get = |name: &str| match name {
            "AWS_CONFIG_FILE" => file.path().to_str().map(str::to_owned),
            "AWS_PROFILE" => Some(profile.to_owned()),
            _ => None,
        };
        assert_eq!(login_command(get).as_deref(), command);
    }
}
