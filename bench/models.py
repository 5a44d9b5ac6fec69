"""The jobs of the case models, with the protocol and the arguments of datasets.py. The third argument names the input."""

import functools
import importlib
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

# The checker of types does not have these packages.
hub, numpy, obstore, stardust = map(importlib.import_module, ["huggingface_hub", "numpy", "obstore.store", "stardust"])

BUCKET, INPUT = os.environ["BUCKET"], sys.argv[3]
CONNECTIONS, PART_BYTES = 16, 8_000_000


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


class Stardust:
    """A database in the bucket."""

    def create(self, place: str) -> None:
        stardust.Database(f"s3://{BUCKET}/stardust-{place}", create=True).close()

    def save(self, place: str, name: str, data: bytes) -> None:
        with stardust.Database(f"s3://{BUCKET}/stardust-{place}") as db:
            db.write_bytes(name, data)

    def load(self, place: str) -> Any:
        with stardust.Database(f"s3://{BUCKET}/stardust-{place}") as db:
            return db.read_bytes("model")


class Obstore:
    """Plain objects, on as many connections as Stardust uses."""

    def store(self, place: str) -> Any:
        return obstore.S3Store(BUCKET, prefix=f"plain-{place}", unsigned_payload=True, client_options={"allow_http": True})

    def create(self, place: str) -> None:
        pass

    def save(self, place: str, name: str, data: bytes) -> None:
        self.store(place).put(name, data, chunk_size=PART_BYTES, max_concurrency=CONNECTIONS)

    def load(self, place: str) -> Any:
        store = self.store(place)
        whole = numpy.empty(store.head("model")["size"], "u1")

        def fetch(at: int) -> None:
            whole[at : at + PART_BYTES] = numpy.frombuffer(store.get_range("model", start=at, end=min(at + PART_BYTES, len(whole))), "u1")

        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(fetch, range(0, len(whole), PART_BYTES)))
        return whole.data


def main() -> None:
    tool = Stardust() if sys.argv[1] == "Stardust" else Obstore()
    os.chdir(sys.argv[2])
    place, data, result = INPUT, b"", None
    for line in sys.stdin:
        command = json.loads(line)
        match command["op"], command["job"]:
            case "prepare", ("publish" | "save") as job:
                place, data = INPUT if job == "publish" else os.urandom(8).hex(), model()
                tool.create(place)
            case "prepare", "tenth":
                start, end = len(model()) * 6 // 10, len(model()) * 7 // 10
                data = model()[:start] + os.urandom(end - start) + model()[end:]
            case "publish" | "save", _:
                tool.save(place, "model", data)
            case "tenth", _:
                tool.save(place, "changed", data)
            case "load", _:
                result = tool.load(place)
            case "check", "load" if bytes(result or b"") != model():
                sys.exit(f"{sys.argv[1]} has read other data than was stored")
        print("{}", flush=True)


main()
