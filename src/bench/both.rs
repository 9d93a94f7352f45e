//! Runs Delta and Kafka on the same schedule, each with a directory of its own, and gives one
//! answer.

use super::capacity::Capacity;
use super::runs::{Runs, announce, refuse_lossy, resume, say_how_to_resume};
use super::{Config, OutdatedMark, PreviousResults, Session, Side, unless_stopped};
use crate::analysis::{Assertion, Found, rates_in};
use crate::exit::{Exit, Failure};
use crate::model::result::{Invocation, RunInfo, TransportKind};
use crate::model::units::Rate;

/// Runs each rate on one transport and then on the other, so that both see the machine and the
/// network alike.
pub(crate) async fn sweep(session: &mut Session, runs: &Runs) -> Result<(), Failure> {
    check(session, &runs.rates).await?;
    assign_directories(session, &runs.rates, runs.resumes)?;
    let (mut configs, mut steps) = (Vec::new(), Vec::new());
    for side in &session.sides {
        let mut config = Config {
            rates: runs.rates.clone(),
            ..side.config.clone()
        };
        steps.push(if runs.resumes {
            resume(&mut config, session)?
        } else {
            Vec::new()
        });
        configs.push(config);
    }
    if runs.resumes && steps.iter().all(Vec::is_empty) {
        session.outdated = OutdatedMark::set(&session.output_dir)?;
    }
    // A transport that has finished no rate joins the bench that the other continues.
    if let Some(resumed) = steps.iter().position(|kept| !kept.is_empty()) {
        let RunInfo {
            begun, invocation, ..
        } = configs[resumed].info.clone();
        for (Config { info, .. }, _) in configs
            .iter_mut()
            .zip(&steps)
            .filter(|(_, kept)| kept.is_empty())
        {
            let name = info.transport().to_string();
            info.begun.clone_from(&begun);
            info.invocation = invocation.clone().map(|one| Invocation {
                subdirectory: one.subdirectory.and(Some(name)),
                ..one
            });
        }
    }
    for (config, _) in configs
        .iter()
        .zip(&steps)
        .filter(|(_, kept)| !kept.is_empty())
    {
        session.add_result_directory(&config.output.output_dir);
    }
    announce(session, &configs);
    let swept = async {
        for rate in &runs.rates {
            for (config, steps) in configs.iter().zip(&mut steps) {
                if config.rates.contains(rate) {
                    session
                        .sweep(
                            &Config {
                                rates: vec![*rate],
                                ..config.clone()
                            },
                            steps,
                        )
                        .await?;
                }
                session.next_transport();
            }
        }
        Ok::<_, Failure>(())
    }
    .await;
    // The exit code says whether S3 is enough. Objectives that Kafka misses are only shown in the
    // answer.
    let judged = runs.judge(std::iter::once("delta, ".to_owned()), &steps[..1]);
    if swept.is_err() && steps.iter().any(|steps| !steps.is_empty()) {
        say_how_to_resume(session.config());
    }
    session.conclude_or_warn(&runs.objective, swept.is_err());
    swept?;
    steps.iter().flatten().try_for_each(refuse_lossy)?;
    judged
}

/// Searches the capacity of one transport and then of the other, and passes each to `found`.
pub(crate) async fn capacity(
    session: &mut Session,
    capacity: &Capacity,
    objective: &[Assertion],
    found: impl Fn(TransportKind, Found),
) -> Result<(), Failure> {
    check(session, &[capacity.first]).await?;
    assign_directories(session, &[capacity.first], false)?;
    let mut judged = Ok(());
    let searched = async {
        for _ in 0..session.sides.len() {
            let transport = session.config().info.transport();
            match capacity.find(session, objective).await {
                Ok(capacity) => found(transport, capacity),
                Err(failure) if failure.exit != Exit::AssertionFailed => return Err(failure),
                Err(failure) if transport == TransportKind::Delta => judged = Err(failure),
                Err(_) => {}
            }
            session.next_transport();
        }
        Ok(())
    }
    .await;
    session.conclude_or_warn(objective, searched.is_err());
    searched.and(judged)
}

/// Checks both transports first, so that one doesn't fail after the other has run for a long time.
async fn check(session: &Session, rates: &[Rate]) -> Result<(), Failure> {
    for Side {
        config: Config { info, output, .. },
        transport,
    } in &session.sides
    {
        unless_stopped(&session.stop, transport.check(&info.run, rates)).await?;
        // Workers have credentials of their own.
        if info.workers.is_none() {
            unless_stopped(&session.stop, transport.rehearse(info, output.keep_data)).await?;
        }
    }
    Ok(())
}

/// Gives each transport its directory. Earlier results are replaced, unless the bench `resumes`
/// them.
fn assign_directories(session: &mut Session, rates: &[Rate], resumes: bool) -> Result<(), Failure> {
    if resumes && !rates_in(&session.output_dir).is_empty() {
        return Err(Failure::usage(
            "--resume: these results are of one transport, Delta or Kafka, and this bench runs both; give the same options, or another --output-dir",
        ));
    }
    let mut configs = Vec::new();
    for side in &mut session.sides {
        side.config = side
            .config
            .in_directory(&side.config.info.transport().to_string());
        configs.push(Config {
            rates: rates.to_vec(),
            ..side.config.clone()
        });
    }
    let replaced = if resumes {
        PreviousResults::reports
    } else {
        PreviousResults::all
    };
    session.earlier = replaced(&session.output_dir, &configs)?;
    Ok(())
}
