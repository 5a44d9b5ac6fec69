"""Puts the names of this package's arguments into the library's messages, which name those of Go and C."""

from __future__ import annotations

import re

# Whole phrases are replaced, because a single word could be part of a path.
_PHRASES = {
    "its passphrase or an age identity with Options.Encryption": "the argument passphrase, or an age identity in the argument identities",
    "the option shared (Shared in Go)": "shared=True",
    "with Options.Plugins.Objects set, or as a document plugins {objects {}}": 'with "plugins": {"objects": {}} in its options',
    "raise Options.MemoryBudget": 'raise "memoryBudget" in the options of Database',
    "with Options.AcceptMissingLog": 'with "acceptMissingLog": True in the options of Database',
    "with Repair, or with stardust check": "with stardust check",
    "with the option create": "with create=True",
    "set KeepLast to 1": "set keep_last to 1",
    "give ExpectedRevision too": "give expected_revision too",
    "conflicts with ExpectedRevision": "conflicts with expected_revision",
}

# A message about one argument begins with its name, or in a transaction with the edit.
# The members of an options dict keep their names in Python.
_ARGUMENTS = {
    "Attributes": "attributes", "Encryption": "passphrase or recipients", "Exclude": "exclude", "New": "exclusive",
    "ExpectedEntity": "expected_entity", "ExpectedRevision": "expected_revision",
    "encryption.identities": "identities", "encryption.passphrase": "passphrase", "encryption.recipients": "recipients",
    "checksumReads": "checksum_reads", "lockTimeout": "lock_timeout", "readOnly": "read_only",
    "keepLast": "keep_last", "keepHourly": "keep_hourly", "keepDaily": "keep_daily", "keepWeekly": "keep_weekly",
    "keepMonthly": "keep_monthly", "keepYearly": "keep_yearly", "keepWithin": "keep_within",
    "cacheSize": "cache_size", "dryRun": "dry_run", "outageTimeout": "outage_timeout", "storageOptions": "storage_options",
    "orderBy": "order_by", "pathPattern": "path_pattern", "minSize": "min_size", "maxSize": "max_size", "omitAttributes": "omit_attributes",
}
_LEADING_NAME = re.compile(r"(?:options: |(?P<edit>edit \d+ \(.*?\): ))?(?P<name>[\w.]+)(?=: |\[| can't be )")


def with_python_names(cause: str, is_about_argument: bool) -> str:
    """Returns the cause of an error, as a user of this package would spell its options."""
    leading = _LEADING_NAME.match(cause)
    if is_about_argument and leading and leading["name"] in _ARGUMENTS:
        cause = (leading["edit"] or "") + _ARGUMENTS[leading["name"]] + cause[leading.end():]
    for phrase, replacement in _PHRASES.items():
        cause = cause.replace(phrase, replacement)
    return cause
