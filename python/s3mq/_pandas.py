"""Refusing the columns of pandas that pyarrow would change as it exports them.

For a column of Python objects, pyarrow guesses one type and casts all values to it. A datetime that follows a date
loses its time, one with a zone that follows one without is shifted, and a boolean among numbers becomes a number. The
exported data has no trace of that.
"""

import sys
from collections.abc import Iterable
from datetime import UTC, date, datetime
from importlib import import_module
from itertools import chain
from typing import Any

from ._errors import InvalidError

# What `infer_dtype` calls the columns that pyarrow always takes as they are.
_PLAIN = ("string", "bytes", "boolean", "floating", "empty")


def check(batch: Any) -> None:
    if (pandas := sys.modules.get("pandas")) is None:
        return
    if isinstance(batch, pandas.Series):
        _check_column(pandas, "data", batch)
    elif isinstance(batch, pandas.DataFrame):
        for name, column in batch.items():
            _check_column(pandas, name, column)
        for level, name in enumerate(batch.index.names):
            if name is not None:
                _check_column(pandas, name, batch.index.get_level_values(level))


def _check_column(pandas: Any, name: object, column: Any) -> None:
    if isinstance(column.dtype, pandas.CategoricalDtype):
        column = column.dtype.categories
    # pyarrow ends numpy's bytes of a fixed size at their first zero.
    has_fixed_bytes = column.dtype.type is import_module("numpy").bytes_
    if not has_fixed_bytes and (column.dtype != object or pandas.api.types.infer_dtype(column) in _PLAIN):
        return
    # Comparing values is slow. `infer_dtype` can't spare us that, since it says "date" also if some are datetimes.
    if not has_fixed_bytes and set(map(type, column.to_numpy())) <= {date, type(None)}:
        return
    advice = "give it one dtype, or send the rows singly (nothing was sent)"
    try:
        exported = import_module("pyarrow").array(column, from_pandas=True)
        may_differ = has_fixed_bytes or any(kind in str(exported.type) for kind in ("date32", "timestamp["))
        values = exported.to_pylist() if may_differ else []
    except (ValueError, TypeError, OverflowError, NotImplementedError) as error:
        raise InvalidError(f"the column {name} has no Arrow form ({error}); {advice}") from error
    if _has_boolean_as_number(column.to_numpy(), exported.type):
        raise InvalidError(f"in the column {name}, pyarrow would turn a boolean into a number; {advice}")
    for seen, value in zip(column, values, strict=False):
        if not _is_same(seen, value):
            raise InvalidError(f"in the column {name}, pyarrow would turn {seen!s:.80} into {value!s:.80}; {advice}")


def _has_boolean_as_number(values: Iterable[Any], kind: Any) -> bool:
    """Whether one of the values has a boolean where its Arrow type has a number."""
    numpy, types = import_module("numpy"), import_module("pyarrow").types
    if types.is_struct(kind):
        structs = [value for value in values if isinstance(value, dict)]
        return any(_has_boolean_as_number([one.get(field.name) for one in structs], field.type) for field in kind)
    if types.is_list(kind):
        lists = [value for value in values if isinstance(value, Iterable)]
        # Arrays of numbers may be large, and hold no boolean.
        others = [one for one in lists if not isinstance(one, numpy.ndarray) or one.dtype.kind not in "iuf"]
        return _has_boolean_as_number(chain.from_iterable(others), kind.value_type)
    is_number = types.is_floating(kind) or types.is_integer(kind)
    return is_number and not {bool, numpy.bool_}.isdisjoint(map(type, values))


def _is_same(seen: Any, exported: Any) -> bool:
    """Whether exporting kept a value. Only times and bytes are compared, and a null matches any missing value."""
    if isinstance(exported, dict):
        fields = dict(seen)
        return all(_is_same(fields.get(name), value) for name, value in exported.items())
    if isinstance(exported, list):
        return all(map(_is_same, seen, exported))
    if isinstance(exported, datetime) and isinstance(seen, datetime) and exported.tzinfo and seen.tzinfo:
        # In the hour that a change of the clocks repeats, times of different zones are never equal.
        return not seen - exported.astimezone(UTC)
    return not (isinstance(exported, date) or isinstance(seen, bytes)) or bool(seen == exported)
