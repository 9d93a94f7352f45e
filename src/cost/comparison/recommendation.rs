//! The one rule that chooses among candidates, in a plan as in a bench: take the cheapest. Speed
//! decides only among prices that can't be told apart.
//!
//! The rule is applied once with all [`Condition`]s holding, and once without each of them. The
//! choice depends on a condition if another system is then taken.

use serde::Serialize;
use serde_json::{Value, json};
use strum::{EnumIter, IntoEnumIterator};

use super::WEEK;
use super::offer::{Bills, Offer, Price, UsersCluster};
use crate::cost::BillRange;
use crate::spec::client::Client;
use crate::spec::variant::Variant;

/// What a price assumes, although nobody has said so. The one that matters most comes first.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, EnumIter)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    /// The topic pays for all of the store's own machines.
    NeedsTheMachines,
    RunsTunedCluster,
    RunsCluster,
    /// The priced store meets the objective, as the measured one did.
    PricedStoreMeetsObjective,
    /// Messages are kept for a month, and not for Kafka's default of a week.
    KeptForAMonth,
    Uncompressed,
}

/// The candidate to take, and what that depends on.
#[derive(Clone, Debug)]
pub(crate) struct Recommendation {
    pub(crate) take: Pick,
    pub(crate) fallback: Option<Fallback>,
    /// The further conditions on which either pick depends.
    pub(crate) other_conditions: Vec<Condition>,
}

/// The candidate to take unless the condition holds.
#[derive(Clone, Debug)]
pub(crate) struct Fallback {
    pub(crate) condition: Condition,
    pub(crate) pick: Pick,
    /// The cluster that Kafka needs to win for another retention or compression. Without it, the
    /// advice would send users to a cluster that costs more than the store.
    pub(crate) cluster: Option<Condition>,
}

#[derive(Clone, Debug)]
pub(crate) struct Pick {
    /// The id of the offer.
    pub(crate) id: usize,
    /// `None` for Kafka.
    pub(crate) client: Option<Client>,
    variant: Variant,
    /// What its row shows for a month, if that is known. A condition on the cluster narrows it, and
    /// one on the topic changes it.
    pub(crate) usd: Option<BillRange>,
    /// Whether the prices left several candidates.
    pub(crate) is_by_speed: bool,
}

impl Recommendation {
    /// Returns `None` without offers.
    pub(crate) fn new(offers: &[Offer], bills: Bills) -> Option<Self> {
        let mut take = Pick::among(offers, bills)?;
        let mut fallback = None;
        let mut further = Vec::new();
        for (condition, other) in reversals_of(&take, offers, bills) {
            let Some(mut pick) = other.filter(|_| fallback.is_none()) else {
                further.push(condition);
                continue;
            };
            let mut cluster = None;
            for (own, _) in reversals_of(&pick, &condition.remove_from(offers)?, bills) {
                further.push(own);
                if condition.is_about_topic() && own.is_about_cluster() {
                    pick.narrow_to(own);
                    cluster = Some(own);
                }
            }
            take.narrow_to(condition);
            fallback = Some(Fallback {
                condition,
                pick,
                cluster,
            });
        }

        let mut other_conditions: Vec<_> = Condition::iter().collect();
        other_conditions.retain(|other| further.contains(other));
        Some(Self {
            take,
            fallback,
            other_conditions,
        })
    }

    /// The condition that matters most.
    pub(crate) fn condition(&self) -> Option<Condition> {
        Some(self.fallback.as_ref()?.condition)
    }

    pub(crate) fn depends_on(&self, condition: Condition) -> bool {
        self.condition() == Some(condition) || self.other_conditions.contains(&condition)
    }

    /// The candidate to take, and then the one for the other case.
    pub(crate) fn picks(&self) -> impl Iterator<Item = &Pick> {
        let otherwise = self.fallback.iter().map(|fallback| &fallback.pick);
        std::iter::once(&self.take).chain(otherwise)
    }

    /// The ids of [`Self::picks`].
    pub(crate) fn ids(&self) -> Vec<usize> {
        self.picks().map(|pick| pick.id).collect()
    }

    /// The fields that `--json` has for a choice. They are empty if nothing is recommended.
    pub(crate) fn to_json(recommendation: Option<&Self>) -> Value {
        let mut picks = recommendation.into_iter().flat_map(Self::picks);
        json!({
            "take": picks.next().map(Pick::to_json),
            "condition": recommendation.and_then(Self::condition),
            "otherwise": picks.next().map(Pick::to_json),
            "other_conditions": recommendation.map_or(&[][..], |found| &found.other_conditions),
        })
    }
}

/// The conditions without which the system of `pick` isn't taken, each with what is taken then.
fn reversals_of(pick: &Pick, offers: &[Offer], bills: Bills) -> Vec<(Condition, Option<Pick>)> {
    let mut reversals = Vec::new();
    for condition in Condition::iter() {
        // Whoever needs a tuned cluster needs a cluster.
        if condition == Condition::RunsCluster
            && let Some((Condition::RunsTunedCluster, _)) = reversals.last()
        {
            continue;
        }
        let Some(changed) = condition.remove_from(offers) else {
            continue;
        };
        let other = Pick::among(&changed, bills);
        if other
            .as_ref()
            .is_none_or(|other| other.client != pick.client)
        {
            reversals.push((condition, other));
        }
    }
    reversals
}

impl Pick {
    /// The fastest of the offers that no other one clearly undercuts. Of equals, it is the first.
    fn among(offers: &[Offer], bills: Bills) -> Option<Self> {
        let mut cheapest = Vec::new();
        for offer in offers {
            if !offers.iter().any(|other| other.undercuts(offer, bills)) {
                cheapest.push(offer);
            }
        }

        let fastest = cheapest
            .iter()
            .min_by(|a, b| a.p99_seconds.total_cmp(&b.p99_seconds))?;
        Some(Self {
            id: fastest.id,
            client: fastest.price.client(),
            variant: fastest.variant.clone(),
            usd: fastest.price.shown(),
            is_by_speed: cheapest.len() > 1,
        })
    }

    /// Only the low end of Kafka's estimate is for a tuned cluster.
    fn narrow_to(&mut self, condition: Condition) {
        if let (Condition::RunsTunedCluster, Some(usd)) = (condition, &mut self.usd) {
            usd.highest = usd.lowest;
        }
    }

    fn to_json(&self) -> Value {
        json!({
            "candidate": self.client.map_or("kafka".to_owned(), |client| client.to_string()),
            "variant": self.variant.to_text(),
            "usd_per_month": self.usd.map(|usd| [usd.lowest, usd.highest]),
        })
    }
}

impl Condition {
    /// Whether an option of the topic would settle this condition.
    pub(crate) fn is_about_topic(self) -> bool {
        matches!(self, Self::KeptForAMonth | Self::Uncompressed)
    }

    pub(crate) fn is_about_cluster(self) -> bool {
        matches!(self, Self::RunsTunedCluster | Self::RunsCluster)
    }

    /// The offers for the case that this condition doesn't hold; `None` if they are unknown.
    fn remove_from(self, offers: &[Offer]) -> Option<Vec<Offer>> {
        let mut changed = offers.to_vec();
        match self {
            Self::PricedStoreMeetsObjective => changed.retain(|offer| !offer.is_measured_elsewhere),
            // The library has no retention.
            Self::KeptForAMonth => {
                changed.retain(|offer| offer.price.client() != Some(Client::Deltalake));
            }
            _ => {}
        }
        for offer in &mut changed {
            match &mut offer.price {
                Price::Store {
                    traffic,
                    shares_machines,
                    ..
                } => match self {
                    Self::NeedsTheMachines => *shares_machines = true,
                    Self::KeptForAMonth => **traffic = traffic.or_retention(WEEK),
                    Self::Uncompressed => **traffic = traffic.with_zstd()?,
                    _ => {}
                },
                Price::Kafka { side, cluster, .. } => match self {
                    Self::RunsTunedCluster => *cluster = (*cluster).max(UsersCluster::Default),
                    Self::RunsCluster => *cluster = UsersCluster::New,
                    Self::KeptForAMonth => **side = side.or_retention(WEEK),
                    Self::Uncompressed => **side = side.with_zstd()?,
                    _ => {}
                },
                Price::Unknown => {}
            }
        }
        Some(changed)
    }
}
