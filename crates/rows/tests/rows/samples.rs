//! Schemas that are proposed from samples.

use rand::prelude::*;
use s3mq_rows::{MAX_DEPTH, Proposal, Sample};
use serde_json::value::RawValue;

use super::*;

fn propose(rows: &[impl AsRef<str>]) -> Result<Proposal, String> {
    let mut sample = Sample::new();
    for row in rows {
        sample
            .push_json(row.as_ref().as_bytes())
            .map_err(|error| error.to_string())?;
    }
    sample.propose().map_err(|error| error.to_string())
}

/// The type that is proposed for these values of a column, which must fit it, and the guesses.
fn column(values: impl IntoIterator<Item = impl std::fmt::Display>) -> (Json, String) {
    let rows: Vec<_> = values
        .into_iter()
        .map(|value| format!(r#"{{"x":{value}}}"#))
        .collect();
    let Proposal {
        schema,
        json,
        guesses,
        ..
    } = propose(&rows).unwrap();
    build(&schema, &rows);
    (
        json.parse::<Json>().unwrap()["fields"][0]["type"].take(),
        guesses.iter().map(ToString::to_string).collect(),
    )
}

#[test]
fn a_field_gets_the_closest_type_and_each_guess_is_told() {
    for (values, kind, guess) in [
        ("1|null|-9223372036854775808", json!("long"), ""),
        (r#"1|2.50|"NaN"|Infinity"#, json!("double"), ""),
        (r#""1"|"20260314""#, json!("string"), ""),
        (r#""2026.3.14""#, json!("string"), ""),
        (r#""2026-03-14"|"2026-03-14T09:30""#, json!("string"), ""),
        (r#""2026-03-14 09:30:00 UTC""#, json!("timestamp"), ""),
        (
            r#""2026-03-14T09:30:00.123456789Z""#,
            json!("string"),
            "s3mq.truncate",
        ),
        (
            "9007199254740993|0.25",
            json!("decimal(38,2)"),
            "keeps its digits",
        ),
        ("600000000000000.2|600000000000000.3", json!("double"), ""),
        (
            r#""2026-03-14 09:00-17:00""#,
            json!("string"),
            "looks like times",
        ),
        (
            r#""2026-03-14T10:30:00+01:00[Europe/Paris]""#,
            json!("string"),
            "the type timestamp",
        ),
        (r#""2026-03-14T09:30:00Z (disk full)""#, json!("string"), ""),
        (r#"{"iso3166":"DE"}"#, record([("iso3166", "string")]), ""),
        (
            "33.666666666666664|20.199999999999999|1.000000000000000056e-01",
            json!("double"),
            "",
        ),
        ("1e400", json!("string"), "no single type"),
        (
            "1767225600000",
            json!("long"),
            r#"{"s3mq.epoch": "milliseconds"}"#,
        ),
        (
            "1767225600.1234567",
            json!("double"),
            r#""seconds", "s3mq.truncate""#,
        ),
        (
            r#""1767225600000000001""#,
            json!("string"),
            r#""nanoseconds", "s3mq.truncate""#,
        ),
        ("1767225600|5", json!("long"), ""),
        ("null", json!("string"), "`x` is always null"),
        (r#"1|"1""#, json!("string"), "mixed types"),
        ("[]", list("string"), "`x.element` has no value"),
        ("{}", map("string", "string"), "always empty"),
        (
            r#"{"b":1}|{"a":true}"#,
            record([("b", "long"), ("a", "boolean")]),
            "",
        ),
        (
            r#"{"17":1}|{"ann@example.org":2}"#,
            map("string", "long"),
            "look like data",
        ),
        (
            r#"{"a":1}|{"A":2}"#,
            map("string", "long"),
            "can't be the names",
        ),
        (r#"{"a":1,"a":2}"#, json!("string"), "a key twice"),
    ] {
        let (proposed, guesses) = column(values.split('|'));

        assert_eq!(proposed, kind, "{values}");
        assert!(guesses.contains(guess), "{values}: {guesses}");
        assert_eq!(guesses.is_empty(), guess.is_empty(), "{values}: {guesses}");
    }

    let (of_many_keys, _guesses) = column((0..50).map(|key| format!(r#"{{"k{key}":1}}"#)));
    assert_eq!(of_many_keys, map("string", "long"));
}

#[test]
fn a_sample_that_no_table_can_hold_is_refused() {
    for (row, cause) in [
        ("{}", "no row with a field"),
        ("[1]", "an object"),
        (r#"{"a b":1}"#, "rename"),
        (r#"{"a":1,"a":1}"#, "twice"),
    ] {
        assert!(propose(&[row]).unwrap_err().contains(cause), "{row}");
    }
}

#[test]
fn depth_and_fields_end_at_their_limits() {
    let nested = |depth| column([r#"{"a":"#.repeat(depth) + "1" + &"}".repeat(depth)]).1;
    assert_eq!(nested(MAX_DEPTH), "");
    assert!(nested(MAX_DEPTH + 1).contains("nested deeper"));
    assert!(nested(50_000).contains("nested deeper"));

    let (kind, guesses) =
        column((0..Sample::MAX_FIELDS).map(|key| format!(r#"{{"by":{{"k{key}":{{"n":1}}}}}}"#)));
    assert_eq!(
        kind,
        record([("by", map("string", record([("n", "long")])))])
    );
    assert!(guesses.starts_with("`x.by` has more keys"), "{guesses}");

    let wide: Vec<_> = (0..=Sample::MAX_FIELDS)
        .map(|key| format!(r#"{{"k{key}":1}}"#))
        .collect();
    assert!(propose(&wide[1..]).is_ok());
    let error = propose(&wide).unwrap_err();
    assert!(error.contains("more than 10000 columns"), "{error}");
}

fn random_type(rng: &mut StdRng, depth: usize) -> Json {
    match rng.random_range(0..if depth == 0 { 1 } else { 4 }) {
        2 => list(random_type(rng, depth - 1)),
        3 => record(["a", "b", "c"].map(|name| (name, random_type(rng, depth - 1)))),
        _ => json!(
            [
                "boolean",
                "long",
                "double",
                "string",
                "date",
                "timestamp",
                "timestamp_ntz"
            ]
            .choose(rng)
        ),
    }
}

/// A value of a type. Each part is null or empty with the chance `gaps`, and anything at all with
/// the chance `noise`.
fn random_json(rng: &mut StdRng, kind: &Json, gaps: f64, noise: f64) -> String {
    const ODD: &str = concat!(
        r#"{} [] -0 1e400 0.10000000000000001 18446744073709551616 1.152921504606847e18 "12" "#,
        r#""NaN" "" {"a":1,"a":2} {"":null,"A":1} {"a=":[]} "2026-01-01T00:00:00.000000001Z""#,
    );
    if rng.random_bool(noise) {
        let other = random_type(rng, 1);
        return if rng.random() {
            ODD.split(' ').choose(rng).unwrap().into()
        } else {
            random_json(rng, &other, gaps, 0.0)
        };
    }
    let date = format!(
        "{}-02-{}",
        rng.random_range(1000..9999),
        rng.random_range(10..29)
    );
    match kind.as_str().or(kind["type"].as_str()).unwrap() {
        _ if rng.random_bool(gaps) => "null".to_owned(),
        "boolean" => rng.random::<bool>().to_string(),
        "long" => (rng.random::<i64>() >> rng.random_range(0..64)).to_string(),
        "double" => {
            json!((rng.random::<f64>() - 0.5) * 10f64.powi(rng.random_range(-9..25))).to_string()
        }
        "string" => json!(format!("{}\n\"", rng.random::<char>())).to_string(),
        "date" => format!(r#""{date}""#),
        "timestamp" => format!(r#""{date}T12:00:00.000001Z""#),
        "timestamp_ntz" => format!(r#""{date}T23:59:59""#),
        "array" => {
            let count = if rng.random_bool(gaps) { 0 } else { 2 };
            let items: Vec<_> = (0..count)
                .map(|_| random_json(rng, &kind["elementType"], gaps, noise))
                .collect();
            format!("[{}]", items.join(","))
        }
        _ => {
            let mut members = Vec::new();
            for field in kind["fields"].as_array().unwrap() {
                if rng.random_bool(gaps) {
                    continue;
                }
                let value = random_json(rng, &field["type"], gaps, noise);
                members.push(format!("{}:{value}", field["name"]));
            }
            format!("{{{}}}", members.join(","))
        }
    }
}

/// The significant digits of a number, and its nearest double for the sign and the magnitude.
fn exactly(number: &str) -> Option<(String, f64)> {
    let mantissa = number.split('e').next()?;
    let digits = mantissa.replace(['.', '-'], "");
    Some((digits.trim_matches('0').to_owned(), number.parse().ok()?))
}

fn assert_same(kind: &Json, is_json: bool, sent: &str, got: &str) {
    let object =
        |json| serde_json::from_str::<std::collections::BTreeMap<String, &RawValue>>(json).unwrap();
    let items = |json| serde_json::from_str::<Vec<&RawValue>>(json).unwrap();
    match kind["type"].as_str() {
        _ if sent == "null" => assert_eq!(got, sent),
        Some("struct") => {
            let mut sent = object(sent);
            let got = object(got);
            for field in kind["fields"].as_array().unwrap() {
                let name = field["name"].as_str().unwrap();
                let is_json = field["metadata"]["s3mq.json"] == true;
                assert_same(
                    &field["type"],
                    is_json,
                    sent.remove(name).map_or("null", RawValue::get),
                    got[name].get(),
                );
            }
            assert!(sent.is_empty());
        }
        Some("map") => {
            let sent = object(sent);
            let got = object(got);
            assert!(sent.keys().eq(got.keys()));
            for (key, sent) in &sent {
                assert_same(&kind["valueType"], is_json, sent.get(), got[key].get());
            }
        }
        Some(_) => {
            let sent = items(sent);
            let got = items(got);
            assert_eq!(sent.len(), got.len());
            for (sent, got) in sent.iter().zip(got) {
                assert_same(&kind["elementType"], is_json, sent.get(), got.get());
            }
        }
        None if is_json => assert_eq!(serde_json::from_str::<String>(got).unwrap(), sent),
        None if kind == "double" && exactly(got) != exactly(sent) => {
            let double: f64 = got.parse().unwrap();
            assert!(
                [format!("{double:.16e}"), format!("{double:.18e}")]
                    .iter()
                    .any(|long| exactly(long) == exactly(sent)),
                "{sent}"
            );
        }
        None if exactly(sent).is_some() => assert_eq!(exactly(got), exactly(sent)),
        None => assert_eq!(got, sent),
    }
}

#[test]
fn random_json_fits_its_proposal_unchanged_and_one_type_stays_that_type() {
    for seed in 0..600 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let kind = random_type(rng, 3);
        let noise = [0.0, 0.05, 0.3][seed as usize % 3];
        let rows = [0.0, 0.1, 0.1, 0.3, 0.3]
            .map(|gaps| format!(r#"{{"x":{}}}"#, random_json(rng, &kind, gaps, noise)));

        let proposal = propose(&rows).unwrap();

        let proposed: Json = proposal.json.parse().unwrap();
        for (sent, got) in rows.iter().zip(lines(&build(&proposal.schema, &rows))) {
            assert_same(&proposed, false, sent, &got);
        }
        if noise == 0.0 {
            assert_eq!(proposed, record([("x", kind)]), "seed {seed}");
        }
    }
}
