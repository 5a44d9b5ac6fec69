"""Writes while signals arrive, and while handlers and child processes come and go. With an argument, it runs under gevent."""

import sys

import stardust

db = stardust.Database("db")  # so that gevent's own libraries are loaded later
if sys.argv[1:]:
    from gevent import monkey
    monkey.patch_all()


def main():
    import os
    import signal
    import subprocess
    import time
    from concurrent.futures import ThreadPoolExecutor

    handled = []

    def write(path):
        content = os.urandom(200_000)
        while len(handled) < 10_000:
            db.write_bytes(path, content)
            assert db.read_bytes(path) == content

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, f"/{i}") for i in range(3)]
        while not all(writer.done() for writer in writers):
            signal.signal(signal.SIGWINCH, lambda number, _: handled.append(number))
            assert b"SigBlk:\t0000000000000000" in subprocess.check_output(["cat", "/proc/self/status"])
            time.sleep(0.02)
    for writer in writers:
        writer.result()
    db.close()


main()
