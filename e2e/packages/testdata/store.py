"""Stores the file of the first argument in a new database, and reads it back into that of the second."""

import sys
from pathlib import Path

import stardust

with stardust.Database("python.stardust") as db:
    db.write_bytes("/file", Path(sys.argv[1]).read_bytes())
with stardust.Database("python.stardust") as db:
    Path(sys.argv[2]).write_bytes(db.read_bytes("/file"))
