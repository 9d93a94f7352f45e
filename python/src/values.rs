//! Converts between Python objects and the values of rows. Checking that a value fits its column is
//! left to `s3mq-rows`.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{
    PyBool, PyByteArray, PyBytes, PyDate, PyDateTime, PyDelta, PyDict, PyFloat, PyInt, PyList,
    PyMapping, PyMemoryView, PyString, PyTuple, PyType, PyTzInfo,
};
use pyo3::{IntoPyObjectExt, intern};
use s3mq_queue::rows::{MAX_DEPTH, Value};

use crate::errors::InvalidError;

const MICROS_PER_DAY: i128 = 86_400_000_000;
/// `date(1970, 1, 1).toordinal()`
const EPOCH_ORDINAL: i32 = 719_163;
/// The range of Python's dates, the years 1 to 9999, in days since 1970.
const DAYS: std::ops::RangeInclusive<i128> = -719_162..=2_932_896;

fn decimal(py: Python<'_>) -> PyResult<&Bound<'_, PyType>> {
    static CLASS: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    CLASS.import(py, "decimal", "Decimal")
}

fn json_text(py: Python<'_>) -> PyResult<&Bound<'_, PyType>> {
    static CLASS: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    CLASS.import(py, "s3mq._types", "JsonText")
}

static UUID: PyOnceLock<Py<PyType>> = PyOnceLock::new();
static ENUM: PyOnceLock<Py<PyType>> = PyOnceLock::new();

/// The start of 1970, in UTC or without a zone.
fn epoch(py: Python<'_>, has_zone: bool) -> PyResult<&Bound<'_, PyDateTime>> {
    static EPOCHS: [PyOnceLock<Py<PyDateTime>>; 2] = [PyOnceLock::new(), PyOnceLock::new()];
    let new = || {
        let zone = has_zone.then(|| PyTzInfo::utc(py)).transpose()?;
        PyDateTime::new(py, 1970, 1, 1, 0, 0, 0, 0, zone.as_deref()).map(Bound::unbind)
    };
    Ok(EPOCHS[usize::from(has_zone)]
        .get_or_try_init(py, new)?
        .bind(py))
}

/// A copy of a row, so that no Python code runs while the producer is locked.
pub(crate) fn from_python(row: &Bound<'_, PyAny>) -> PyResult<Value<'static>> {
    // A map that is given as a list of pairs takes two levels. The 2 extra levels are the row
    // itself and the leaf values.
    value(row, 2 * MAX_DEPTH + 2)
}

fn value(object: &Bound<'_, PyAny>, levels: usize) -> PyResult<Value<'static>> {
    let Some(levels) = levels.checked_sub(1) else {
        let problem =
            format!("the row is nested more than {MAX_DEPTH} levels deep, or contains itself");
        return Err(InvalidError::new_err(problem));
    };
    Ok(if let Ok(text) = object.cast::<PyString>() {
        let is_json = !text.is_exact_instance_of::<PyString>()
            && text.is_instance(json_text(object.py())?)?;
        match text.to_str() {
            Ok(text) if is_json => Value::Json(text.to_owned().into()),
            Ok(text) => Value::Text(text.to_owned().into()),
            Err(_) => Value::Unsupported("a str with half of a surrogate pair".into()),
        }
    } else if object.is_none() {
        Value::Null
    } else if let Ok(boolean) = object.cast::<PyBool>() {
        Value::Boolean(boolean.is_true())
    } else if object.is_instance_of::<PyInt>() {
        integer(object)
    } else if let Ok(float) = object.cast::<PyFloat>() {
        Value::Double(float.value())
    } else if let Ok(dict) = object.cast_exact::<PyDict>() {
        // Iterate over a copy. Converting a value may let another thread change the dict, which
        // would make PyO3's iterator panic.
        let entries = dict.copy()?.iter().map(|pair| entry(pair, levels));
        Value::Map(entries.collect::<PyResult<_>>()?)
    } else if object.is_instance_of::<PyList>() || object.is_instance_of::<PyTuple>() {
        list(object, levels)?
    } else if let Ok(bytes) = object.cast::<PyBytes>() {
        Value::Bytes(bytes.as_bytes().to_vec().into())
    } else if object.is_instance_of::<PyDateTime>() {
        time(object)?
    } else if object.is_instance_of::<PyDate>() {
        let ordinal = object.call_method0(intern!(object.py(), "toordinal"))?;
        let days = ordinal.extract::<i32>()? - EPOCH_ORDINAL;
        Value::Date { days }
    } else if object.is_instance(decimal(object.py())?)? {
        Value::Number(object.str()?.to_str()?.to_owned().into())
    } else if object.is_instance_of::<PyByteArray>() || object.is_instance_of::<PyMemoryView>() {
        Value::Bytes(PyByteArray::from(object)?.to_vec().into())
    } else if let Ok(mapping) = object.cast::<PyMapping>() {
        let pairs = mapping.items()?;
        let entries = pairs.iter().map(|pair| entry(pair.extract()?, levels));
        Value::Map(entries.collect::<PyResult<_>>()?)
    } else if object.is_instance(UUID.import(object.py(), "uuid", "UUID")?)? {
        Value::Uuid(object.getattr(intern!(object.py(), "int"))?.extract()?)
    } else if object.is_instance(ENUM.import(object.py(), "enum", "Enum")?)? {
        value(&object.getattr(intern!(object.py(), "value"))?, levels)?
    } else {
        by_class_name(object, levels)?
    })
}

/// Converts an int. Most fit into 64 bits, which are faster to extract.
fn integer(object: &Bound<'_, PyAny>) -> Value<'static> {
    if let Ok(small) = object.extract::<i64>() {
        return Value::Integer(small.into());
    }
    match object.extract() {
        Ok(large) => Value::Integer(large),
        Err(_) => Value::Unsupported("an int of more than 128 bits".into()),
    }
}

fn entry(
    (key, item): (Bound<'_, PyAny>, Bound<'_, PyAny>),
    levels: usize,
) -> PyResult<(Value<'static>, Value<'static>)> {
    Ok((value(&key, levels)?, value(&item, levels)?))
}

fn list(iterable: &Bound<'_, PyAny>, levels: usize) -> PyResult<Value<'static>> {
    let items = iterable.try_iter()?.map(|item| value(&item?, levels));
    Ok(Value::List(items.collect::<PyResult<_>>()?))
}

fn is_numeric_class(name: &str) -> bool {
    ["bool", "int", "uint", "float"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

/// Converts a NumPy or pandas object. Its class is recognized by name, to avoid importing those
/// libraries.
fn by_class_name(object: &Bound<'_, PyAny>, levels: usize) -> PyResult<Value<'static>> {
    let class = object.get_type();
    let is_numpy = class.module()? == "numpy";
    Ok(match class.name()?.to_str()? {
        "NAType" => Value::Null,
        "ndarray" if is_numpy && object.len().is_ok() => list(object, levels)?,
        // Convert through text, because `item()` returns a bare integer for some units of
        // `datetime64`.
        "datetime64" if is_numpy => match object.str()?.to_str()? {
            "NaT" => Value::Null,
            text => Value::Text(text.to_owned().into()),
        },
        name if is_numpy && is_numeric_class(name) => value(&object.call_method0("item")?, levels)?,
        name => Value::Unsupported(format!("a value of the class {name}").into()),
    })
}

fn time(time: &Bound<'_, PyAny>) -> PyResult<Value<'static>> {
    let py = time.py();
    // A subclass may be a pandas timestamp, which has nanoseconds, or `NaT`, which isn't equal to
    // itself.
    let is_plain = time.is_exact_instance_of::<PyDateTime>();
    if !is_plain && time.ne(time)? {
        return Ok(Value::Null);
    }
    let finer = if is_plain {
        None
    } else {
        time.getattr_opt(intern!(py, "nanosecond"))?
    };
    let has_zone = !time.call_method0(intern!(py, "utcoffset"))?.is_none();
    let since = time.sub(epoch(py, has_zone)?)?;
    let part = |name| since.getattr(name)?.extract::<i64>().map(i128::from);
    let micros = part(intern!(py, "days"))? * MICROS_PER_DAY
        + part(intern!(py, "seconds"))? * 1_000_000
        + part(intern!(py, "microseconds"))?;
    let nanos = micros * 1000 + finer.map_or(Ok(0), |nanos| nanos.extract::<i128>())?;
    Ok(if has_zone {
        Value::Timestamp { nanos }
    } else {
        Value::TimestampNtz { nanos }
    })
}

fn timedelta(py: Python<'_>, micros: i128) -> PyResult<Bound<'_, PyDelta>> {
    let days = micros.div_euclid(MICROS_PER_DAY) as i32;
    let micros_of_day = micros.rem_euclid(MICROS_PER_DAY) as i64;
    let seconds = (micros_of_day / 1_000_000) as i32;
    let microseconds = (micros_of_day % 1_000_000) as i32;
    let normalize = false;
    PyDelta::new(py, days, seconds, microseconds, normalize)
}

/// Converts a value to a Python object. This is the inverse of [`from_python`].
pub(crate) fn to_python<'py>(py: Python<'py>, value: &Value<'_>) -> PyResult<Bound<'py, PyAny>> {
    match value {
        Value::Null => Ok(py.None().into_bound(py)),
        Value::Boolean(boolean) => boolean.into_bound_py_any(py),
        Value::Integer(integer) => i64::try_from(*integer)?.into_bound_py_any(py),
        Value::Float(float) => float.into_bound_py_any(py),
        Value::Double(double) => double.into_bound_py_any(py),
        Value::Number(digits) => decimal(py)?.call1((digits,)),
        Value::Text(text) => text.into_bound_py_any(py),
        Value::Json(text) => json_text(py)?.call1((text,)),
        Value::Bytes(bytes) => Ok(PyBytes::new(py, bytes).into_any()),
        Value::Date { days } if DAYS.contains(&(*days).into()) => py
            .get_type::<PyDate>()
            .call_method1(intern!(py, "fromordinal"), (days + EPOCH_ORDINAL,)),
        Value::Timestamp { nanos } | Value::TimestampNtz { nanos }
            if DAYS.contains(&nanos.div_euclid(MICROS_PER_DAY * 1000)) =>
        {
            let since = timedelta(py, nanos.div_euclid(1000))?;
            epoch(py, matches!(value, Value::Timestamp { .. }))?.add(since)
        }
        Value::List(items) => items
            .iter()
            .map(|item| to_python(py, item))
            .collect::<PyResult<Vec<_>>>()?
            .into_bound_py_any(py),
        Value::Struct(fields) => {
            let dict = PyDict::new(py);
            for (name, value) in fields {
                dict.set_item(name, to_python(py, value)?)?;
            }
            Ok(dict.into_any())
        }
        Value::Map(entries) => {
            let pair = |(key, value): &(_, _)| Ok((to_python(py, key)?, to_python(py, value)?));
            let pairs = PyList::new(py, entries.iter().map(pair).collect::<PyResult<Vec<_>>>()?)?
                .into_any();
            // Fall back to a list of pairs if a key is unhashable, or if another Delta writer has
            // stored a key twice.
            match PyDict::from_sequence(&pairs) {
                Ok(dict) if dict.len() == entries.len() => Ok(dict.into_any()),
                _ => Ok(pairs),
            }
        }
        // A date or time outside Python's range becomes an ISO 8601 string.
        _ => {
            let mut json = Vec::new();
            value.write_json(&mut json);
            String::from_utf8_lossy(&json)
                .trim_matches('"')
                .into_bound_py_any(py)
        }
    }
}
