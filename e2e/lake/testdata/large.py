"""Writes or reads a file of some MiB at a URL, and fails if that takes 256 MiB of memory."""

import random
import resource
import sys

import stardust

action, mebibytes = sys.argv[1], int(sys.argv[2])
pieces = random.Random(1)
with stardust.Database("s3://lab/large", create=True) as db, db.open("/model", action[0] + "b") as file:
    for _ in range(mebibytes):
        piece = pieces.randbytes(1 << 20)
        if action == "write":
            file.write(piece)
        else:
            assert file.read(len(piece)) == piece
peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10
print(f"to {action} {mebibytes} MiB has taken {peak} MiB")
sys.exit(peak >= 256)
