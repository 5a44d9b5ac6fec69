"""The jobs of datasets.go: a line of JSON for each command, and one for each answer.

The arguments are the tool's name, and a directory that stands for one machine and holds the tool's cache.
"""

import importlib
import io
import json
import os
import shutil
import sys
from pathlib import Path
from typing import Any

# The checker of types does not have these packages.
fsspec, numpy, pyarrow, parquet = map(importlib.import_module, ["fsspec", "numpy", "pyarrow", "pyarrow.parquet"])

BUCKET, ENDPOINT = os.environ["BUCKET"], os.environ["AWS_ENDPOINT_URL"]
MODEL_BYTES, SAMPLE_BYTES, SAMPLES = 100_000_000, 10_000, 200
TENSOR = slice(60_000_000, 70_000_000)


def model() -> bytes:
    return bytes(numpy.random.default_rng(1).bytes(MODEL_BYTES))


def samples() -> list[bytes]:
    return [numpy.random.default_rng(100 + n).bytes(SAMPLE_BYTES) for n in range(SAMPLES)]


def table() -> Any:
    random = numpy.random.default_rng(2)
    return pyarrow.table({f"c{n}": random.random(1_800_000) for n in range(7)})


def files() -> dict[str, bytes]:
    written = io.BytesIO()
    parquet.write_table(table(), written, row_group_size=450_000, use_dictionary=False)
    return {"model": model(), "table": written.getvalue()} | {f"samples/{n}": data for n, data in enumerate(samples())}


class S3:
    """Plain objects through s3fs. The subclasses do the same jobs through their own file system of fsspec."""

    modules = "s3fs"
    root = BUCKET + "/plain/"

    def connect(self, small: bool = False) -> Any:
        # Reading ahead would waste 50 MB on each range, and reading in parallel a request on each small file.
        return fsspec.filesystem("s3", default_cache_type="none", max_concurrency=1 if small else 10)

    def publish(self) -> None:
        self.connect().pipe({self.root + name: data for name, data in files().items()})

    def sample(self) -> Any:
        return self.connect(small=True).cat_file(self.root + "samples/7")

    def samples(self) -> Any:
        paths = [f"{self.root}samples/{n}" for n in range(SAMPLES)]
        return sorted(self.connect(small=True).cat(paths).values())

    def tensor(self) -> Any:
        return self.connect().cat_file(self.root + "model", start=TENSOR.start, end=TENSOR.stop)

    def column(self) -> Any:
        with self.connect().open(self.root + "table", "rb") as file:
            return parquet.read_table(file, columns=["c5"])

    def model(self) -> Any:
        return self.connect().cat_file(self.root + "model")

    def save(self, data: bytes) -> None:
        self.connect().pipe_file(self.root + "model", data)


class Stardust(S3):
    """A database in the bucket."""

    modules = "stardust stardust.fsspec"
    root, url = "/", f"s3://{BUCKET}/stardust"

    def connect(self, small: bool = False) -> Any:
        return sys.modules["stardust.fsspec"].StardustFileSystem(self.url)

    def publish(self) -> None:
        with sys.modules["stardust"].Database(self.url, create=True) as db, db.transaction() as tx:
            for name, data in files().items():
                tx.write_bytes(self.root + name, data)


class DVC(S3):
    """A DVC project with the bucket as its remote. Every machine already has the project's small files, as after a git pull."""

    modules = "dvc.api dvc.repo dvc_s3 s3fs"
    root, project = "/", Path("../project")

    def connect(self, small: bool = False) -> Any:
        return sys.modules["dvc.api"].DVCFileSystem(".")

    def publish(self) -> None:
        with sys.modules["dvc.repo"].Repo.init(".", no_scm=True) as repo, repo.config.edit() as config:
            config["core"] |= {"remote": "bucket", "analytics": False, "check_update": False}
            config["remote"]["bucket"] = {"url": f"s3://{BUCKET}/dvc", "endpointurl": ENDPOINT}
        self.push(files())
        shutil.copytree(".", self.project, ignore=shutil.ignore_patterns("cache", "tmp", "model", "table", "samples"))

    def push(self, changed: dict[str, bytes]) -> None:
        Path("samples").mkdir(exist_ok=True)
        for name, data in changed.items():
            Path(name).write_bytes(data)
        targets = sorted({name.split("/")[0] for name in changed})
        with sys.modules["dvc.repo"].Repo(".") as repo:
            repo.add(targets)
            repo.push(targets)

    def samples(self) -> Any:
        self.connect().get("/samples", "downloaded", recursive=True)  # unlike cat, it makes its requests concurrently
        return sorted(path.read_bytes() for path in Path("downloaded").iterdir())

    def save(self, data: bytes) -> None:
        self.push({"model": data})


class Icechunk:
    """Arrays without compression: the model in chunks of 2.5 MB, and the samples with a chunk each."""

    modules = "icechunk zarr"

    def session(self, writable: bool = False) -> Any:
        icechunk = sys.modules["icechunk"]
        storage = icechunk.s3_storage(bucket=BUCKET, prefix="icechunk", endpoint_url=ENDPOINT, allow_http=True, force_path_style=True, from_env=True)
        if writable:
            return icechunk.Repository.open_or_create(storage).writable_session("main")
        return icechunk.Repository.open(storage).readonly_session("main")

    def array(self, name: str) -> Any:
        return sys.modules["zarr"].open_array(self.session().store, path=name, mode="r")

    def publish(self) -> None:
        session = self.session(writable=True)
        for name, data, chunk in ("model", model(), 2_500_000), ("samples", b"".join(samples()), SAMPLE_BYTES):
            sys.modules["zarr"].create_array(session.store, name=name, data=numpy.frombuffer(data, "u1"), chunks=(chunk,), compressors=None)
        session.commit("publish")

    def sample(self) -> Any:
        return self.array("samples")[7 * SAMPLE_BYTES : 8 * SAMPLE_BYTES].tobytes()

    def samples(self) -> Any:
        return sorted(row.tobytes() for row in self.array("samples")[:].reshape(SAMPLES, SAMPLE_BYTES))

    def tensor(self) -> Any:
        return self.array("model")[TENSOR].data

    def model(self) -> Any:
        return self.array("model")[:].data

    def save(self, data: bytes) -> None:
        """Write only the tensor, since a user of arrays knows what has changed."""
        session = self.session(writable=True)
        sys.modules["zarr"].open_array(session.store, path="model")[TENSOR] = numpy.frombuffer(data, "u1")[TENSOR]
        session.commit("save")


EXPECTED = {
    "sample": lambda: samples()[7],
    "samples": lambda: sorted(samples()),
    "tensor": lambda: model()[TENSOR],
    "column": lambda: table().select(["c5"]),
    "model": model,
}


def main() -> None:
    tool: Any = {"Stardust": Stardust, "s3fs": S3, "DVC": DVC, "icechunk": Icechunk}[sys.argv[1]]()
    os.chdir(sys.argv[2])
    answers, sys.stdout = sys.stdout, sys.stderr  # DVC prints messages
    result, next_version = None, b""
    for line in sys.stdin:
        command = json.loads(line)
        match command["op"]:
            case "prepare":
                for name in tool.modules.split() + ["pandas", "pyarrow.dataset"] * (command["job"] == "column"):
                    importlib.import_module(name)
                if isinstance(tool, DVC) and tool.project.exists() and not Path(".dvc").exists():
                    shutil.copytree(tool.project, ".", dirs_exist_ok=True)
                if command["job"] == "save":
                    old = model()
                    next_version = old[: TENSOR.start] + os.urandom(TENSOR.stop - TENSOR.start) + old[TENSOR.stop :]
            case "save":
                tool.save(next_version)
            case "check":
                if command["job"] in EXPECTED and result != EXPECTED[command["job"]]():
                    sys.exit(f"{sys.argv[1]} has read other data than was stored")
            case job:
                result = getattr(tool, job)()
        print("{}", file=answers, flush=True)


main()
