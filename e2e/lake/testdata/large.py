"""Writes or reads a file of some MiB at a URL, and fails if that takes 256 MiB of memory."""

import random
import resource
import sys

import stardust

action, kind, mebibytes = sys.argv[1], sys.argv[2], int(sys.argv[3])
pieces = random.Random(1)
# The high bytes of bfloat16 weights have a sign, and few different exponents. Such a file is decompressed when it is read.
high_bytes = bytes(0x3C + (byte & 0x83) for byte in range(256))
with stardust.Database("s3://lab/large", create=True) as db, db.open("/" + kind, action[0] + "b") as file:
    for _ in range(mebibytes):
        piece = bytearray(pieces.randbytes(1 << 20))
        if kind == "weights":
            piece[1::2] = piece[1::2].translate(high_bytes)
        if action == "write":
            file.write(piece)
        else:
            assert file.read(len(piece)) == piece
peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10
print(f"to {action} {mebibytes} MiB of {kind} has taken {peak} MiB")
sys.exit(peak >= 256)
