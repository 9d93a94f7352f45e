//! Converts Python's keyword arguments to calls on the queue's builders. The builders supply the
//! defaults, and check that each value is in its allowed range.

use std::time::Duration;

use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDateTime, PyDelta, PyDict, PyInt, PyString, PyTuple};
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::{
    ConsumerBuilder, Position, ProducerBuilder, QueueBuilder, Schema, StartAt, SubscriptionBuilder,
};
use serde::de::{DeserializeOwned, IntoDeserializer};
use tokio::time::Instant;

use crate::errors::InvalidError;
use crate::frames::import_schema;

/// A keyword argument.
pub(crate) struct Argument<'a, 'py> {
    pub name: &'a str,
    pub value: &'a Bound<'py, PyAny>,
}

impl<'a, 'py> Argument<'a, 'py> {
    pub(crate) fn new(name: &'a str, value: &'a Bound<'py, PyAny>) -> Self {
        Self { name, value }
    }

    pub(crate) fn wrong_type(&self, wanted: &str) -> PyErr {
        PyTypeError::new_err(self.describe_wrong_type(wanted))
    }

    fn describe_wrong_type(&self, wanted: &str) -> String {
        let given = self
            .value
            .get_type()
            .name()
            .map(|name| name.to_string())
            .unwrap_or_default();
        format!("{} must be {wanted}, not {given}", self.name)
    }

    fn invalid(&self, problem: impl std::fmt::Display) -> PyErr {
        InvalidError::new_err(format!("{} is {:?}; {problem}", self.name, self.value))
    }

    fn switch(&self) -> PyResult<bool> {
        self.value
            .extract()
            .map_err(|_| self.wrong_type("True or False"))
    }

    pub(crate) fn integer<T: TryFrom<i128>>(&self) -> PyResult<T> {
        match self.value.extract::<i128>() {
            Ok(number) if !self.is_bool() => {
                T::try_from(number).map_err(|_| self.invalid("that is out of range"))
            }
            _ => Err(self.wrong_type("an int")),
        }
    }

    /// Whether the value is `True` or `False`, which Python would accept as a number.
    fn is_bool(&self) -> bool {
        self.value.is_instance_of::<PyBool>()
    }

    fn seconds(&self) -> PyResult<f64> {
        if self.value.is_instance_of::<PyDelta>() {
            return self.value.call_method0("total_seconds")?.extract();
        }
        if let Ok(text) = self.value.extract::<&str>() {
            // Reuse the parser of `StartAt::Age`, which has the command line's syntax for
            // durations.
            let Ok(StartAt::Age(time)) = text.parse() else {
                return Err(
                    self.invalid("give seconds as a number, or a time like \"500ms\" or \"7d\"")
                );
            };
            return Ok(time.as_secs_f64());
        }
        match self.value.extract() {
            Ok(seconds) if !self.is_bool() => Ok(seconds),
            _ => Err(self.wrong_type("seconds or a timedelta")),
        }
    }

    pub(crate) fn duration(&self) -> PyResult<Duration> {
        Duration::try_from_secs_f64(self.seconds()?)
            .map_err(|_| self.invalid("give a finite time of 0 s or more"))
    }

    /// Like `duration`, but refuses a small number, which may be meant as hours or days.
    fn retention(&self) -> PyResult<Duration> {
        let retention = self.duration()?;
        let is_number = self.value.extract::<f64>().is_ok();
        if is_number && retention < RetentionOptions::MIN_WITHOUT_UNIT {
            let number = retention.as_secs_f64();
            return Err(self.invalid(format!(
                "it has no unit; write \"{number}s\" for seconds, or \"{number}d\" for days"
            )));
        }
        Ok(retention)
    }

    fn text(&self) -> PyResult<&str> {
        self.value.extract().map_err(|_| self.wrong_type("a str"))
    }

    fn schema(&self) -> PyResult<Schema> {
        let schema = if let Some(fields) = import_schema(self.value)? {
            Schema::from_arrow(&arrow_schema::Schema::new(fields))
        } else if let Ok(json) = self.value.cast::<PyBytes>() {
            Schema::from_json(json.as_bytes())
        } else {
            Schema::from_json(
                self.text()
                    .map_err(|_| self.wrong_type("an Arrow schema or Delta's JSON"))?,
            )
        };
        schema.map_err(|error| InvalidError::new_err(error.to_string()))
    }

    /// Parses a string as an enum's variant, by the name that serde gives the variant.
    fn choice<T: DeserializeOwned>(&self) -> PyResult<T> {
        T::deserialize(self.text()?.into_deserializer())
            .map_err(|error: serde::de::value::Error| self.invalid(error))
    }

    fn start(&self) -> PyResult<StartAt> {
        self.start_with_hint("")
    }

    /// Parses where to start. `hint` is appended to the errors that list the allowed values.
    pub(crate) fn start_with_hint(&self, hint: &str) -> PyResult<StartAt> {
        let value = self.value;
        if let Ok(text) = value.cast::<PyString>() {
            text.to_str()?
                .parse()
                .map_err(|error| InvalidError::new_err(format!("{}: {error}{hint}", self.name)))
        } else if value.is_instance_of::<PyInt>() {
            self.integer().map(StartAt::Version)
        } else if value.is_instance_of::<PyDelta>() {
            self.duration().map(StartAt::Age)
        } else if !value.is_instance_of::<PyDateTime>() {
            let wrong =
                self.describe_wrong_type("a str, a version (int), a datetime or a timedelta");
            Err(PyTypeError::new_err(wrong + hint))
        } else if value.call_method0("utcoffset")?.is_none() {
            Err(self.invalid("give it a time zone, with astimezone() for the local one"))
        } else {
            let seconds: f64 = value.call_method0("timestamp")?.extract()?;
            let since_1970 = Duration::from_micros((seconds * 1e6).round() as u64);
            Ok(StartAt::Time(std::time::UNIX_EPOCH + since_1970))
        }
    }

    /// Parses a position; `None` unless the argument is a tuple, or text with a slash.
    pub(crate) fn position(&self) -> PyResult<Option<Position>> {
        if let Ok(text) = self.value.extract::<&str>()
            && text.contains('/')
        {
            return text.parse().map(Some).map_err(|error| self.invalid(error));
        }
        let Ok(tuple) = self.value.cast::<PyTuple>() else {
            return Ok(None);
        };
        let (version, file, message) = tuple.extract().map_err(|_| {
            self.invalid("a Position has a version, a file and a message, each from 0")
        })?;
        Ok(Some(Position {
            version,
            file,
            message,
        }))
    }

    fn unknown(&self) -> PyErr {
        PyTypeError::new_err(format!("unexpected keyword argument {:?}", self.name))
    }
}

/// Converts a timeout to a deadline; `None` means no deadline.
pub(crate) fn deadline(timeout: Option<&Bound<'_, PyAny>>) -> PyResult<Option<Instant>> {
    let Some(timeout) = timeout else {
        return Ok(None);
    };
    let timeout = Argument::new("timeout", timeout);
    // Treat more than about 30 years as no timeout, because a huge value would overflow the timer.
    if timeout.seconds()? > 1e9 {
        return Ok(None);
    }
    Ok(Some(Instant::now() + timeout.duration()?))
}

/// Converts a timeout to seconds; `None` means no timeout.
#[pyfunction]
pub(crate) fn seconds(timeout: Option<&Bound<'_, PyAny>>) -> PyResult<Option<f64>> {
    Ok(deadline(timeout)?.map(|deadline| deadline.duration_since(Instant::now()).as_secs_f64()))
}

/// Applies each keyword argument that isn't `None` to `builder`, by calling `set`.
pub(crate) fn apply<Builder>(
    mut builder: Builder,
    arguments: &Bound<'_, PyDict>,
    set: fn(Builder, &Argument<'_, '_>) -> PyResult<Builder>,
) -> PyResult<Builder> {
    for (name, value) in arguments {
        if !value.is_none() {
            builder = set(builder, &Argument::new(name.extract()?, &value))?;
        }
    }
    Ok(builder)
}

pub(crate) fn set_queue_option(
    builder: QueueBuilder,
    argument: &Argument<'_, '_>,
) -> PyResult<QueueBuilder> {
    Ok(match argument.name {
        "request_timeout" => builder.request_timeout(argument.duration()?),
        "retry_timeout" => builder.retry_timeout(argument.duration()?),
        "stall_timeout" => builder.stall_timeout(argument.duration()?),
        "hedging" => builder.hedging(argument.switch()?),
        "notifications" => builder.notifications(argument.switch()?),
        _ => return Err(argument.unknown()),
    })
}

pub(crate) fn set_producer_option(
    builder: ProducerBuilder,
    argument: &Argument<'_, '_>,
) -> PyResult<ProducerBuilder> {
    Ok(match argument.name {
        "commit_interval" => builder.commit_interval(argument.duration()?),
        "group_commit" => builder.group_commit(argument.switch()?),
        "continue_after_outage" => builder.continue_after_outage(argument.switch()?),
        "retention" => builder.retention(argument.retention()?),
        "keep_unacknowledged" => builder.keep_unacknowledged(argument.switch()?),
        "compact" => builder.compact(argument.switch()?),
        "schema" => builder.schema(argument.schema()?),
        "key" => builder.key(argument.text()?),
        "keys" => builder.keys(argument.switch()?),
        "max_batch_bytes" => builder.max_batch_bytes(argument.integer()?),
        "compression" => builder.compression(argument.choice()?),
        "encoding" => builder.encoding(argument.choice()?),
        "checkpoint_interval" => builder.checkpoint_interval(argument.integer()?),
        "id" => builder.id(argument.integer()?),
        "add_columns" => builder.add_columns(argument.switch()?),
        "append_to_existing" => builder.append_to_existing(argument.switch()?),
        _ => return Err(argument.unknown()),
    })
}

pub(crate) fn set_consumer_option(
    builder: ConsumerBuilder,
    argument: &Argument<'_, '_>,
) -> PyResult<ConsumerBuilder> {
    Ok(match argument.name {
        "start" => builder.start(argument.start()?),
        "commit_interval" => builder.commit_interval(argument.duration()?),
        "poll_interval" => builder.poll_interval(argument.duration()?),
        "max_inflight_bytes" => builder.max_inflight_bytes(argument.integer()?),
        "key" => builder.key(argument.text()?),
        "rows" => builder.rows(argument.switch()?),
        "ignore_removes" => builder.ignore_removes(argument.switch()?),
        "skip_change_commits" => builder.skip_change_commits(argument.switch()?),
        _ => return Err(argument.unknown()),
    })
}

pub(crate) fn set_subscription_option(
    builder: SubscriptionBuilder,
    argument: &Argument<'_, '_>,
) -> PyResult<SubscriptionBuilder> {
    Ok(match argument.name {
        "type" => builder.subscription_type(argument.choice()?),
        "nack_delay" => builder.nack_delay(argument.duration()?),
        "max_backoff" => builder.max_backoff(argument.duration()?),
        "ack_timeout" => builder.ack_timeout(argument.duration()?),
        "max_redeliveries" => builder.max_redeliveries(argument.integer()?),
        "ack_interval" => builder.ack_interval(argument.duration()?),
        "lease" => builder.lease(argument.duration()?),
        "start" => builder.start(argument.start()?),
        "commit_interval" => builder.commit_interval(argument.duration()?),
        "poll_interval" => builder.poll_interval(argument.duration()?),
        "max_inflight_bytes" => builder.max_inflight_bytes(argument.integer()?),
        "key" => builder.key(argument.text()?),
        "rows" => builder.rows(argument.switch()?),
        "ignore_removes" => builder.ignore_removes(argument.switch()?),
        "skip_change_commits" => builder.skip_change_commits(argument.switch()?),
        _ => return Err(argument.unknown()),
    })
}
