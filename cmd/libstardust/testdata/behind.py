"""Runs under replicate --live --stale-reads, which does not poll. Whatever leads to a write must see what another machine wrote."""

import subprocess
import sys

from django.conf import settings
from django.core.files.base import ContentFile
from stardust.django import StardustStorage
from stardust.fsspec import StardustFileSystem

program, url, path = sys.argv[1:]
settings.configure()
storage = StardustStorage(path)
db = storage.database


def elsewhere(command: str, *arguments: str, text: str = "") -> None:
    subprocess.run([program, "-q", command, url, *arguments], input=text.encode(), check=True)


for mode in "r+", "a+":
    db.write_text("/list", "one ")
    elsewhere("put", "-", "/list", text="one two ")
    assert db.read_text("/list") == "one "
    with db.open("/list", mode) as file:
        file.seek(0)
        assert file.read() == "one two "
        file.write("three")
    assert db.read_text("/list") == "one two three"

elsewhere("rm", "/list")
assert storage.save("list", ContentFile(b"free")) == "list"

elsewhere("put", "-", "/list", text="copied")
StardustFileSystem(database=db).cp("/list", "/copy")
assert db.read_text("/copy") == "copied"

elsewhere("put", "-", "/list", text="tagged")
db.set_tag("now")
assert db.as_of("now").read_text("/list") == "tagged"
db.close()
