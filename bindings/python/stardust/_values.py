"""Python's values as JSON."""

from __future__ import annotations

import json
import sys
from datetime import UTC, date, datetime
from typing import Any

_MAX_DEPTH = 32  # names in the path to an unsupported value; a dict may contain itself


def in_utc(time: datetime) -> datetime:
    """Returns a time in UTC, without a zone. A time without a zone is local."""
    pandas = sys.modules.get("pandas")
    if pandas and time is getattr(pandas, "NaT", None):
        _refuse(time)
    if hasattr(time, "to_pydatetime"):  # the astimezone of a pandas.Timestamp refuses a time without a zone
        time = time.to_pydatetime(warn=False)
    return time.astimezone(UTC).replace(tzinfo=None)


def _refuse(value: object) -> Any:
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


def _of_numpy(value: Any) -> Any:
    """Returns the plain value of a scalar of numpy, or None if there is none."""
    if value.dtype.kind != "M":
        return value.item() if value.dtype.kind in "biuf" else None
    plain = value.item()
    return value.astype("datetime64[us]").item() if isinstance(plain, int) else plain  # item gives nanoseconds as a number


def _plain(value: Any) -> Any:
    """Returns what stands for a value that JSON lacks. A date or a time becomes text that sorts as the times do."""
    numpy = sys.modules.get("numpy")
    plain = _of_numpy(value) if numpy and isinstance(value, numpy.generic) else value
    if isinstance(plain, datetime):
        return in_utc(plain).isoformat(timespec="milliseconds") + "Z"
    if isinstance(plain, date):
        return plain.isoformat()
    return plain if isinstance(plain, (int, float)) else _refuse(value)


_to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain).encode


def _is_supported(value: object) -> bool:
    try:
        _to_json(value)
    except (TypeError, ValueError):
        return False
    return True


def _path_to_unsupported(value: object) -> str:
    """Returns the names that lead to the first value that JSON cannot hold, such as "metrics.loss"."""
    names: list[str] = []
    while isinstance(value, dict) and len(names) < _MAX_DEPTH:
        culprit = next((name for name, member in value.items() if not _is_supported(member)), None)
        if culprit is None:
            break
        names.append(str(culprit))
        value = value[culprit]
    return ".".join(names)


def encode(value: object) -> str:
    """Returns a value as JSON. Its TypeError or ValueError names the member that JSON cannot hold."""
    try:
        return _to_json(value)
    except (TypeError, ValueError) as error:
        path = _path_to_unsupported(value)
        if not path:
            raise
        raise (TypeError if isinstance(error, TypeError) else ValueError)(f"{path}: {error}") from None
