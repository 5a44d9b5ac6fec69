"""A small write whose timeout passes on a frozen disk is not made. Argument: the mount."""

import subprocess
import sys
import threading
import unittest

import stardust

disk = sys.argv[1]
with stardust.Database(disk + "/python", write_timeout=2) as db:
    db.write_bytes("/a", b"first")
    subprocess.run(["fsfreeze", "--freeze", disk], check=True)
    threading.Timer(4, subprocess.run, [["fsfreeze", "--unfreeze", disk]]).start()
    unittest.TestCase().assertRaises(TimeoutError, db.write_bytes, "/a", b"late")
    assert db.read_bytes("/a") == b"first"
    db.write_bytes("/a", b"last")
