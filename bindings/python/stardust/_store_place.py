"""Keeps a URL leading to the same store, although the environment changes before it is opened again."""

from __future__ import annotations

import os
import platform
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qs

from ._errors import invalid

# By scheme: a storage option that chooses the store, the URL's parameter for it, and the variables that it overrides.
_CHOICES: dict[str, list[tuple[str, str, tuple[str, ...]]]] = {
    "s3": [("endpoint_url", "endpoint", ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")), ("profile", "profile", ("AWS_PROFILE", "AWS_DEFAULT_PROFILE"))],
    "gs": [("endpoint_url", "endpoint", ("STORAGE_EMULATOR_HOST",))],
    "az": [("account_name", "account", ("AZURE_STORAGE_ACCOUNT",))],
}


def _value(variables: tuple[str, ...]) -> str:
    return next(filter(None, map(os.environ.get, variables)), "")


class StorePlace:
    """What the environment says about a URL's store when this object is made. On another host, that host's environment counts."""

    def __init__(self, url: str) -> None:
        parameters = parse_qs(url.partition("?")[2])
        choices = _CHOICES.get(url.partition(":")[0].lower(), [])
        self._host = platform.node()
        self._chosen = [(option, variables, _value(variables)) for option, parameter, variables in choices if parameter not in parameters]

    def pin(self, storage_options: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
        """Returns storage options that undo the changes of the environment. It raises ValueError if there can be none."""
        given = storage_options or {}
        for option, variables, value in self._chosen if platform.node() == self._host else []:
            is_given = given.get(option) or (given.get("client_kwargs") or {}).get(option) or given.get("connection_string")
            if is_given or _value(variables) == value:
                continue
            if not value:
                raise invalid(f"{variables[-1]} was set after this database was named, and may lead to another store; unset it, or open the database anew")
            storage_options = {**(storage_options or {}), option: value}
        return storage_options
