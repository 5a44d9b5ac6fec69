"""Stores the file of the first argument in a new database, and reads it back into that of the second.

A third argument names the database.
"""

import sys
from pathlib import Path

import stardust

database = sys.argv[3] if len(sys.argv) > 3 else "python.stardust"
with stardust.Database(database, create=True) as db:
    db.write_bytes("/file", Path(sys.argv[1]).read_bytes())
with stardust.Database(database) as db:
    Path(sys.argv[2]).write_bytes(db.read_bytes("/file"))
