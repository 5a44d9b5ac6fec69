"""A small write whose timeout passes on a frozen disk is not made. Argument: the mount."""

import subprocess
import sys
import unittest

import stardust

disk = sys.argv[1]
with stardust.Database(disk + "/python", write_timeout=4) as db:
    db.write_bytes("/a", b"first")
    subprocess.run(["fsfreeze", "--freeze", disk], check=True)
    thaw = subprocess.Popen(["sh", "-c", 'sleep 8; fsfreeze --unfreeze "$0"', disk])
    unittest.TestCase().assertRaises(TimeoutError, db.write_bytes, "/a", b"late")
    assert thaw.wait() == 0
    assert db.read_bytes("/a") == b"first"
    db.write_bytes("/a", b"last")
