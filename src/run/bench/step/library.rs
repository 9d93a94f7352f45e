//! Explains why the deltalake library didn't sustain a rate. The bottlenecks of s3mq's own client
//! don't apply, because the library has neither windows nor a pipeline.

use crate::results::cause::{Cause, MachineSign};
use crate::results::result::{StepReport, Verdict};

/// Counts a role's busy core against the library. With s3mq's own client, a busy core excuses the
/// store. Here the library is under test, and its processor time is a part of the result.
pub(super) fn attribute_busy_cores(step: &mut StepReport) {
    let causes = std::mem::take(&mut step.causes);
    step.verdict = Verdict::from_causes(&[]);
    for cause in causes {
        match cause {
            Cause::Machine(MachineSign::BusyCore { process, share }) => {
                step.add_cause(Cause::BusyLibrary { process, share });
            }
            other => step.add_cause(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{judged, nothing_measured};
    use crate::judge::Decision;

    #[test]
    fn a_library_that_keeps_its_core_busy_misses_the_rate() {
        let mut step = nothing_measured();
        step.add_cause(Cause::Shortfall {
            achieved: 1.0,
            target: 2.0,
        });
        step.add_cause(Cause::Machine(MachineSign::BusyCore {
            process: "producer".to_owned(),
            share: 0.98,
        }));
        assert_eq!(
            judged(&step, &[]).assessment.decision(),
            Decision::Undecided
        );

        attribute_busy_cores(&mut step);

        assert_eq!(judged(&step, &[]).assessment.decision(), Decision::Missed);
        assert_eq!(judged(&step, &[]).verdict_in_words(), "not sustained");
        assert!(step.verdict.reasons[1].contains("deltalake"));
    }
}
