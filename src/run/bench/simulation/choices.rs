//! A plan and a bench of the same topic name the same cheaper side.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::tables::Bench;
use crate::fixtures::{plan_of, sweep_of};
use crate::judge::{Kind, ResultSet};
use crate::results::result::StepReport;
use crate::spec::TransportKind;
use crate::spec::client::Client;
use crate::spec::kafka::{KafkaInfo, codec_name};
use crate::spec::tests::put_on_kafka;

fn draw(seed: u64) -> Bench {
    let random = &mut SmallRng::seed_from_u64(seed);
    let mut choose = |options: &[&'static str]| *options.choose(random).unwrap();
    let flags = [
        "--seconds-to-stream 80 --autocommit-duration-ms 4000",
        choose(&["--message-size 2KB", "--message-size 100KB"]),
        choose(&["", "--retention 1d", "--retention 180d"]),
        choose(&["", "--data-compression zstd --compression-ratio 3"]),
        choose(&["", "--average-rate 5"]),
        choose(&["", "--producers 2"]),
        choose(&["", "--consumers 2", "--subscription a --lease-seconds 45"]),
    ];
    let mut bench = Bench::at(random.random_range(5..25), &flags.join(" "));
    bench.info.goals.objective = vec!["p50<30s".to_owned()];
    bench
}

/// The client that the bench takes beside a run on Kafka, or `None` for Kafka.
fn taken_by(bench: &Bench) -> Option<Client> {
    let on_store = bench.run().step;
    let on_kafka = StepReport {
        transport: TransportKind::Kafka,
        ..on_store.clone()
    };
    let codec = codec_name(bench.info.spec.topic.compression);
    let mut cluster = KafkaInfo::default();
    cluster
        .settings
        .insert("compression.type".to_owned(), codec.to_owned());
    let mut info = bench.info.clone();
    put_on_kafka(&mut info, cluster);

    let sweeps = vec![
        sweep_of("the store", [&on_store], &bench.info),
        sweep_of("Kafka", [&on_kafka], &info),
    ];
    let results = ResultSet::concluded(Kind::Variants, crate::fixtures::as_transports(sweeps), &[]);
    let answer = results.answer().unwrap();
    let choice = results.conclusion.choice.unwrap();
    let Some(recommendation) = choice.recommendation else {
        panic!("{answer}");
    };
    recommendation.take.client
}

#[test]
#[ignore = "slow"]
fn a_plan_and_a_bench_agree_if_the_sides_are_a_third_apart() {
    let mut taken = Vec::new();
    for seed in 0..16 {
        let bench = draw(seed);
        let costs = plan_of(&bench.info, None, bench.rate).costs;
        let store = costs.store.cost.likely();
        let kafka_usd = costs.kafka_cost().range().lowest;
        if store.lowest < 1.33 * kafka_usd && kafka_usd < 1.33 * store.highest {
            continue;
        }

        let planned = costs.recommendation(&Default::default()).unwrap();

        assert_eq!(taken_by(&bench), planned.take.client, "seed {seed}");
        taken.push(planned.take.client);
    }
    assert!(taken.contains(&None), "{taken:?}");
    assert!(taken.contains(&Some(Client::S3mq)), "{taken:?}");
}
