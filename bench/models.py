"""The jobs of the case models, with the protocol and the arguments of datasets.py. The third argument names the input."""

import functools
import importlib
import json
import multiprocessing
import os
import random
import shutil
import sys
import zlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

# The checker of types does not have these packages.
hub, numpy, obstore, stardust = map(importlib.import_module, ["huggingface_hub", "numpy", "obstore.store", "stardust"])

BUCKET, ENDPOINT, INPUT = os.environ["BUCKET"], os.environ["AWS_ENDPOINT_URL"], sys.argv[3]
CONNECTIONS, PART_BYTES = 16, 8_000_000
SAMPLES, SAMPLE_BYTES, WORKERS = 2000, 100_000, 4

type Files = dict[str, bytes]


@functools.cache
def model() -> bytes:
    """Returns the parameters of GPT-2 as bfloat16, or as many random bytes."""
    saved = Path("../../gpt2")
    if not saved.exists():
        whole = Path(hub.hf_hub_download("openai-community/gpt2", "model.safetensors", cache_dir=Path.home() / ".cache/huggingface/hub")).read_bytes()
        start = 8 + int.from_bytes(whole[:8], "little")
        spans = [tensor["data_offsets"] for name, tensor in json.loads(whole[8:start]).items() if not name.endswith((".attn.bias", "__"))]
        halves = numpy.frombuffer(whole, "<u2", offset=start)
        saved.write_bytes(b"".join(halves[begin // 2 + 1 : end // 2 : 2].tobytes() for begin, end in spans))
    return bytes(numpy.random.default_rng(1).bytes(saved.stat().st_size)) if INPUT == "random" else saved.read_bytes()


def with_a_tenth_changed(weights: bytes) -> bytes:
    """Changes the lowest bit of some numbers, so that they compress as before."""
    numbers = numpy.frombuffer(weights, "<u2").copy()
    tenth = numbers[len(numbers) * 6 // 10 : len(numbers) * 7 // 10]
    tenth ^= numpy.random.default_rng().integers(2, size=len(tenth), dtype="u2")
    return bytes(numbers)


@functools.cache
def samples() -> Files:
    return {f"samples/{n}": numpy.random.default_rng(n).bytes(SAMPLE_BYTES) for n in range(SAMPLES)}


class Tool:
    """One place in the bucket. Only save, load and epoch are timed."""

    def __init__(self, place: str) -> None:
        self.place = place

    def create(self) -> None:
        pass

    def prepare_save(self, files: Files) -> None:
        pass

    def save(self, files: Files) -> None:
        raise NotImplementedError

    def load(self) -> Any:
        raise NotImplementedError

    def open_samples(self) -> Callable[[str], Any]:
        raise NotImplementedError

    def epoch(self) -> int:
        """Has forked workers read all samples singly, in a shuffled order. Returns the sum of their checksums."""
        names = [f"samples/{n}" for n in random.Random(1).sample(range(SAMPLES), SAMPLES)]
        with multiprocessing.get_context("fork").Pool(WORKERS) as pool:
            return sum(pool.map(self.work, [names[i::WORKERS] for i in range(WORKERS)]))

    def work(self, names: list[str]) -> int:
        return sum(map(zlib.crc32, map(self.open_samples(), names)))


class Stardust(Tool):
    """A database in the bucket."""

    def open(self, create: bool = False) -> Any:
        return stardust.Database(f"s3://{BUCKET}/stardust-{self.place}", create=create)

    def create(self) -> None:
        self.open(create=True).close()

    def save(self, files: Files) -> None:
        with self.open() as db, db.transaction() as tx:
            for name, data in files.items():
                tx.write_bytes(name, data)

    def load(self) -> Any:
        with self.open() as db:
            return db.read_bytes("model")

    def open_samples(self) -> Any:
        return self.open().snapshot().read_bytes


class Obstore(Tool):
    """Plain objects, on as many connections as Stardust uses."""

    def open(self) -> Any:
        return obstore.S3Store(BUCKET, prefix=f"plain-{self.place}", unsigned_payload=True, client_options={"allow_http": True})

    def save(self, files: Files) -> None:
        put = functools.partial(self.open().put, chunk_size=PART_BYTES, max_concurrency=CONNECTIONS)
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(put, files, files.values()))

    def load(self) -> Any:
        store = self.open()
        whole = numpy.empty(store.head("model")["size"], "u1")

        def fetch(at: int) -> None:
            whole[at : at + PART_BYTES] = numpy.frombuffer(store.get_range("model", start=at, end=min(at + PART_BYTES, len(whole))), "u1")

        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(fetch, range(0, len(whole), PART_BYTES)))
        return whole.data

    def open_samples(self) -> Any:
        store = self.open()
        return lambda name: store.get(name).bytes()


class DVC(Tool):
    """A project with the bucket as its remote. A save finds its files on the disk, and a reader has the project as after a git pull."""

    def __init__(self, place: str) -> None:
        super().__init__(place)
        self.project = Path("../project")
        for module in "dvc.repo", "dvc_s3", "s3fs":
            importlib.import_module(module)
        if place == INPUT and self.project.exists() and not Path(".dvc").exists():
            shutil.copytree(self.project, ".", dirs_exist_ok=True)

    def create(self) -> None:
        with sys.modules["dvc.repo"].Repo.init(".", no_scm=True) as repo, repo.config.edit() as config:
            config["core"] |= {"remote": "bucket", "analytics": False, "check_update": False}
            config["remote"]["bucket"] = {"url": f"s3://{BUCKET}/dvc-{self.place}", "endpointurl": ENDPOINT}

    def prepare_save(self, files: Files) -> None:
        for name, data in files.items():
            Path(name).parent.mkdir(exist_ok=True)
            Path(name).write_bytes(data)

    def save(self, files: Files) -> None:
        targets = sorted({name.split("/")[0] for name in files})
        with sys.modules["dvc.repo"].Repo(".") as repo:
            repo.add(targets)
            repo.push(targets, jobs=CONNECTIONS)
        if not self.project.exists():
            shutil.copytree(".", self.project, ignore=shutil.ignore_patterns("cache", "tmp", *targets))

    def pull(self) -> None:
        with sys.modules["dvc.repo"].Repo(".") as repo:
            repo.pull(jobs=CONNECTIONS)

    def load(self) -> Any:
        self.pull()
        return Path("model").read_bytes()

    def epoch(self) -> int:
        self.pull()
        return super().epoch()

    def open_samples(self) -> Any:
        return lambda name: Path(name).read_bytes()


def files_for(job: str) -> Files:
    match job:
        case "publish" if INPUT == "samples":
            return samples()
        case "publish" | "save":
            return {"model": model()}
        case "tenth":
            return {"changed": with_a_tenth_changed(model())}
    return {}


def is_right(job: str, result: Any) -> bool:
    match job:
        case "load":
            return bytes(result) == model()
        case "epoch":
            return bool(result == sum(map(zlib.crc32, samples().values())))
    return True


def main() -> None:
    kind = {"Stardust": Stardust, "obstore": Obstore, "DVC": DVC}[sys.argv[1]]
    os.chdir(sys.argv[2])
    answers, sys.stdout = sys.stdout, sys.stderr  # DVC prints messages
    result = None
    for line in sys.stdin:
        command = json.loads(line)
        job = command["job"]
        match command["op"]:
            case "prepare":
                tool, files = kind(os.urandom(8).hex() if job == "save" else INPUT), files_for(job)
                if job in ("publish", "save"):
                    tool.create()
                tool.prepare_save(files)
            case "check":
                if not is_right(job, result):
                    sys.exit(f"{sys.argv[1]} has read other data than was stored")
            case "load" | "epoch":
                result = getattr(tool, job)()
            case _:
                tool.save(files)
        print("{}", file=answers, flush=True)


main()
