"""Workers of gunicorn share a database, and are killed. The tests of cmd/libstardust run it on the installed wheel."""

import http.client
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import stardust

BANK = """
import os
import stardust

db = stardust.Database("bank", shared=True, lock_timeout=60)

def transfer(name, amount):
    with db.transaction() as tx:
        for path, change in ("/a", -amount), ("/b", amount):
            balance, revision = db.read_version(path)
            tx.write_text(path, str(int(balance) + change), expected_revision=revision)
        tx.write_text("/done/" + name, str(amount))

def app(environ, respond):
    _, name, amount = environ["PATH_INFO"].split("/")
    while True:
        try:
            transfer(name, int(amount))
            break
        except stardust.Error as error:
            if error.code != "stale_revision":
                raise
    body = str(os.getpid()).encode()
    respond("200 OK", [("Content-Length", str(len(body)))])
    return [body]
"""


def test_killed_workers_lose_and_double_no_transfer(tmp_path):
    (tmp_path / "service.py").write_text(BANK)
    with stardust.Database(tmp_path / "bank") as db:
        db.write_text("/a", "1000")
        db.write_text("/b", "0")
    acknowledged, workers = [], {}
    over = threading.Event()
    deadline = time.monotonic() + 900

    def send(client):
        for number in range(1_000_000):
            if over.is_set():
                return
            connection = http.client.HTTPConnection(*listener.getsockname(), timeout=120)
            try:
                connection.request("POST", f"/{client}-{number}/{1 + number % 7}")
                response = connection.getresponse()
                assert response.status == 200
                workers.setdefault(int(response.read()))
                acknowledged.append(f"{client}-{number}")
            except (ConnectionError, http.client.HTTPException):
                pass  # its worker was killed
            finally:
                connection.close()

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(4) as threads:
        command = [sys.executable, "-m", "gunicorn", "-w", "4", "-b", f"fd://{listener.fileno()}", "service:app"]
        server = subprocess.Popen(command, cwd=tmp_path, pass_fds=[listener.fileno()], env={**os.environ, "HOME": str(tmp_path)})
        clients = [threads.submit(send, client) for client in range(4)]
        try:
            for kill in range(100):
                while len(workers) < kill + 3:
                    assert time.monotonic() < deadline and server.poll() is None
                    for client in clients:
                        assert not client.done(), client.exception()
                    time.sleep(0.01)
                os.kill(list(workers)[kill], signal.SIGKILL)  # the oldest, and so each holder in its turn
            over.set()
            for client in clients:
                client.result()
        finally:
            over.set()
            server.terminate()
            server.wait()

    with stardust.Database(tmp_path / "bank") as db:
        done = {node["name"]: node["revision"] for node in db.scandir("/done")}
        assert set(acknowledged) <= set(done)
        assert int(db.read_text("/b")) == sum(int(db.read_text("/done/" + name)) for name in done)
        for revision in done.values():
            with db.as_of(revision) as then:
                assert int(then.read_text("/a")) + int(then.read_text("/b")) == 1000
        assert db.check()["damaged"] == 0
