//! Writes the options for producers and consumers. The topic's consumer groups become
//! subscriptions, scaled down to fit on one host.

use std::cmp::Reverse;

use super::File;
use crate::spec::options::{KAFKA_ACK_INTERVAL, KAFKA_LEASE, MAX_LOCAL_PROCESSES};
use crate::transport::profile::Profile;

/// How many of a host's processes are reserved for producers. Kafka doesn't tell how many producers
/// a topic has.
const ROOM_FOR_PRODUCERS: usize = 8;
const ROOM_FOR_CONSUMERS: usize = MAX_LOCAL_PROCESSES as usize - ROOM_FOR_PRODUCERS;

struct GroupSize<'a> {
    name: &'a str,
    members: usize,
}

/// librdkafka lists only the groups whose protocol is `consumer`.
const UNLISTED_GROUPS: &str = "\
    This file may lack share groups and the streams groups of Kafka Streams, since s3mq can list \
    only consumer groups. List all groups with `kafka-groups.sh --list`, and add each one that \
    reads this topic to `subscription`. Otherwise both bills are too low.";

impl Profile {
    pub(super) fn write_processes(&self, file: &mut File) {
        if !self.idle_groups.is_empty() {
            file.warn(&format!(
                "groups without members that haven't read lately, or that belong to Kafka's \
                 tools, are left out: {}",
                first_names(&self.idle_groups)
            ));
        }
        file.comment(UNLISTED_GROUPS);
        if self.groups.by_name.is_empty() {
            self.leave_groups_open(file);
        } else {
            self.write_groups(file);
        }
        file.leave_open(
            "producers",
            &format!(
                "how many processes write to the topic, which Kafka doesn't say; a bench on one \
                 host runs at most {MAX_LOCAL_PROCESSES} producers and consumers in total"
            ),
        );
    }

    fn leave_groups_open(&self, file: &mut File) {
        let problem = self.groups.problem.as_deref();
        let why = problem.unwrap_or("no group that this user may describe reads the topic");
        file.leave_open(
            "subscription",
            &format!("the consumer groups, such as [\"a\", \"b\"]; {why}"),
        );
        file.leave_open("consumers", "the members of each group");
        file.offer("With a subscription", |file| {
            self.write_subscription_type(file);
            write_group_timing(file);
        });
    }

    /// Writes a subscription for each consumer group, up to the number that one host can run. There
    /// must be at least one group.
    fn write_groups(&self, file: &mut File) {
        let mut groups = self.groups_by_size();
        let most_members = groups[0].members;
        // A bench gives every subscription the same number of consumers.
        let consumers = most_members.min(ROOM_FOR_CONSUMERS / groups.len()).max(1);

        self.warn_of_unseen_groups(file);
        warn_of_memberless_groups(file, &groups);
        warn_of_lacking_room(file, &groups, consumers);
        describe_groups(file, &groups);

        groups.truncate(ROOM_FOR_CONSUMERS);
        file.set("subscription", subscription_names(&groups));
        write_group_timing(file);
        if most_members != 1 {
            self.write_subscription_type(file);
        }
        if most_members == 0 {
            file.leave_open("consumers", "the members of each group; none has any now");
        } else {
            write_consumers(file, &groups, consumers);
        }
    }

    /// The groups that are in use, with the largest first.
    fn groups_by_size(&self) -> Vec<GroupSize<'_>> {
        let mut groups: Vec<_> = self
            .groups
            .by_name
            .iter()
            .map(|(name, group)| GroupSize {
                name,
                members: group.members,
            })
            .collect();
        groups.sort_by_key(|group| Reverse(group.members));
        groups
    }

    fn warn_of_unseen_groups(&self, file: &mut File) {
        if let Some(problem) = &self.groups.problem {
            file.warn(&format!("there may be more groups: {problem}"));
        } else if self.metadata.configuration.is_empty() {
            // A user who may not read the topic's configuration may not see all groups either.
            file.warn("there may be more groups than this user may describe");
        }
    }

    fn write_subscription_type(&self, file: &mut File) {
        if self.sample.keys().is_some() {
            file.comment(
                "Keeps the order of each key, as partitions do; \"shared\" doesn't, and fetches \
                 less.",
            );
            file.set("subscription-type", "key_shared");
        } else {
            file.set("subscription-type", "shared");
        }
    }
}

fn warn_of_memberless_groups(file: &mut File, groups: &[GroupSize<'_>]) {
    let names: Vec<_> = groups
        .iter()
        .filter(|group| group.members == 0)
        .map(|group| group.name.to_owned())
        .collect();
    if !names.is_empty() {
        file.warn(&format!(
            "groups without members are billed, since they may have read lately: {}",
            first_names(&names)
        ));
    }
}

/// Warns if one host can't run all groups or all members. `groups` must be sorted by descending
/// size.
fn warn_of_lacking_room(file: &mut File, groups: &[GroupSize<'_>], consumers: usize) {
    let most_members = groups[0].members;
    let left_out = if groups.len() > ROOM_FOR_CONSUMERS {
        let excess = groups.len() - ROOM_FOR_CONSUMERS;
        format!("the last {excess} groups, and all members but one")
    } else if most_members > consumers {
        format!("{} members of the largest group", most_members - consumers)
    } else {
        return;
    };
    file.warn(&format!(
        "the bill lacks {left_out}: without --workers, a bench has {MAX_LOCAL_PROCESSES} \
         processes, and {ROOM_FOR_PRODUCERS} are left for producers"
    ));
}

fn describe_groups(file: &mut File, groups: &[GroupSize<'_>]) {
    let entries: Vec<_> = groups
        .iter()
        .map(|group| format!("{} ({})", group.name, group.members))
        .collect();
    file.comment(&format!(
        "The groups that this user may describe, with the number of members that read the topic: \
         {}.",
        entries.join(", ")
    ));
}

fn write_group_timing(file: &mut File) {
    file.comment(
        "Kafka's default timing. It takes far fewer requests than s3mq's default, but a crashed \
         consumer's messages wait until its lease ends.",
    );
    file.set("lease-seconds", KAFKA_LEASE.as_secs() as i64);
    file.set("ack-interval-ms", KAFKA_ACK_INTERVAL.as_millis() as i64);
}

/// Writes `consumers`, and warns if the groups have fewer members on average.
fn write_consumers(file: &mut File, groups: &[GroupSize<'_>], consumers: usize) {
    let total: usize = groups.iter().map(|group| group.members.max(1)).sum();
    let rounded_mean = (total + groups.len() / 2) / groups.len();
    if rounded_mean < consumers {
        file.warn(&format!(
            "every group gets the {consumers} `consumers` of the largest group, and each consumer \
             costs requests; for a more exact bill, write their mean, {rounded_mean}"
        ));
    }
    file.set("consumers", consumers as i64);
}

/// Lists the first few names, and counts the rest.
fn first_names(names: &[String]) -> String {
    const SHOWN: usize = 5;
    if names.len() <= SHOWN {
        return names.join(", ");
    }
    let shown = names[..SHOWN].join(", ");
    format!("{shown} and {} more", names.len() - SHOWN)
}

/// A valid and unique subscription name for each group.
fn subscription_names(groups: &[GroupSize<'_>]) -> Vec<String> {
    let mut names = Vec::new();
    for group in groups {
        let stem = sanitize(group.name);
        let mut name = stem.clone();
        let mut number = 2;
        while name.is_empty() || names.contains(&name) {
            name = format!("{stem}-{number}");
            number += 1;
        }
        names.push(name);
    }
    names
}

/// Shortens a group's name, and replaces the characters that a subscription's name can't have.
fn sanitize(group: &str) -> String {
    const MAX_CHARS: usize = 90;
    let mut name = String::new();
    for c in group.chars().take(MAX_CHARS) {
        let is_allowed = c.is_ascii_alphanumeric() || c == '-' || (c == '.' && !name.is_empty());
        name.push(if is_allowed { c } else { '_' });
    }
    name
}
