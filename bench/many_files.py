"""The jobs of the case many-files, with the protocol and the arguments of datasets.py. The third argument is the number of files."""

import importlib
import json
import os
import random
import shutil
import sys
from pathlib import Path
from typing import Any

BUCKET, ENDPOINT, FILES = os.environ["BUCKET"], os.environ["AWS_ENDPOINT_URL"], int(sys.argv[3])
SIZE, WANTED = 200, FILES // 2


def content(number: int) -> bytes:
    return random.Random(number).randbytes(SIZE)


def name(number: int) -> str:
    return f"samples/{number // 1000}/{number}"


class Stardust:
    """Files with three attributes each."""

    modules, url = "stardust", f"s3://{BUCKET}/stardust-{FILES}"

    def publish(self) -> None:
        with sys.modules["stardust"].Database(self.url, create=True) as db:
            for first in range(0, FILES, 5000):
                with db.transaction() as tx:
                    for n in range(first, min(first + 5000, FILES)):
                        tx.write_bytes(name(n), content(n), attributes={"label": n % 10, "score": random.random(), "split": "train"})

    def sample(self) -> Any:
        with sys.modules["stardust"].Database(self.url) as db:
            return db.read_bytes(name(WANTED))


class Icechunk:
    """One array with a chunk for each file."""

    modules = "icechunk numpy zarr"

    def storage(self) -> Any:
        options = {"endpoint_url": ENDPOINT, "allow_http": True, "force_path_style": True, "from_env": True}
        return sys.modules["icechunk"].s3_storage(bucket=BUCKET, prefix=f"icechunk-{FILES}", **options)

    def publish(self) -> None:
        session = sys.modules["icechunk"].Repository.create(self.storage()).writable_session("main")
        data = sys.modules["numpy"].frombuffer(b"".join(map(content, range(FILES))), "u1")
        sys.modules["zarr"].create_array(session.store, name="samples", data=data, chunks=(SIZE,), compressors=None)
        session.commit("publish")

    def sample(self) -> Any:
        session = sys.modules["icechunk"].Repository.open(self.storage()).readonly_session("main")
        return sys.modules["zarr"].open_array(session.store, path="samples", mode="r")[WANTED * SIZE : (WANTED + 1) * SIZE].tobytes()


class DVC:
    """A tracked directory. Every machine already has the project's small files, as after a git pull."""

    modules, project = "dvc.api dvc.repo dvc_s3 s3fs", Path("../project")

    def publish(self) -> None:
        with sys.modules["dvc.repo"].Repo.init(".", no_scm=True) as repo, repo.config.edit() as config:
            config["core"] |= {"remote": "bucket", "analytics": False, "check_update": False}
            config["remote"]["bucket"] = {"url": f"s3://{BUCKET}/dvc-{FILES}", "endpointurl": ENDPOINT}
        for n in range(FILES):
            Path(name(n)).parent.mkdir(parents=True, exist_ok=True)
            Path(name(n)).write_bytes(content(n))
        with sys.modules["dvc.repo"].Repo(".") as repo:
            repo.add("samples")
            repo.push(jobs=32)
        shutil.copytree(".", self.project, ignore=shutil.ignore_patterns("cache", "tmp", "samples"))

    def sample(self) -> Any:
        return sys.modules["dvc.api"].DVCFileSystem(".").cat_file("/" + name(WANTED))


def main() -> None:
    tool: Any = {"Stardust": Stardust, "DVC": DVC, "icechunk": Icechunk}[sys.argv[1]]()
    os.chdir(sys.argv[2])
    answers, sys.stdout = sys.stdout, sys.stderr  # DVC prints messages
    result = None
    for line in sys.stdin:
        command = json.loads(line)
        match command["op"]:
            case "prepare":
                for module in tool.modules.split():
                    importlib.import_module(module)
                if isinstance(tool, DVC) and tool.project.exists() and not Path(".dvc").exists():
                    shutil.copytree(tool.project, ".", dirs_exist_ok=True)
            case "check":
                if command["job"] == "sample" and result != content(WANTED):
                    sys.exit(f"{sys.argv[1]} has read other data than was stored")
            case job:
                result = getattr(tool, job)()
        print("{}", file=answers, flush=True)


main()
