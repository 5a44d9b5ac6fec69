"""Each rule of stardust/_cleanup.py, with only the standard library, so that every Python can run them."""

import contextlib
import io
import os
import tempfile
import unittest
import warnings

import stardust

LIBRARY = """
class Writer:
    def __init__(self, file):
        self.file = file

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.file.close()

def fail(file):
    try:
        raise KeyError
    finally:
        file.close()
"""
library = {"__name__": "pandas.imitation"}
exec(LIBRARY, library)  # noqa: S102
WRAPPERS = io.BufferedWriter, library["Writer"]  # an __exit__ in C, and one in Python


class Cleanup(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        stack.enter_context(warnings.catch_warnings())
        warnings.simplefilter("ignore", stardust.DataDroppedWarning)
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        self.db = stack.enter_context(stardust.Database(os.path.join(folder, "db")))

    def overwrite(self):
        self.db.write_text("/f", "old")
        file = self.db.open("/f", "wb")
        file.write(b"new")
        return file

    def test_an_exception_in_a_wrapper_drops_the_file(self):
        for wrap in WRAPPERS * 20:  # Python rewrites bytecode that runs often
            with self.assertRaises(KeyError), wrap(self.overwrite()):
                raise KeyError
            self.assertEqual(self.db.read_text("/f"), "old", wrap)

    def test_it_does_so_inside_the_files_own_with(self):
        for wrap in WRAPPERS:
            with self.assertRaises(KeyError), self.overwrite() as file, wrap(file):
                raise KeyError
            self.assertEqual(self.db.read_text("/f"), "old", wrap)

    def test_a_librarys_finally_drops_the_file(self):
        self.assertRaises(KeyError, library["fail"], self.overwrite())
        self.assertEqual(self.db.read_text("/f"), "old")

    def test_a_wrapper_that_ends_well_in_an_except_block_stores_the_file(self):
        for wrap in WRAPPERS:
            file = self.overwrite()
            try:
                raise KeyError
            except KeyError:
                with wrap(file):
                    pass
            self.assertEqual(self.db.read_text("/f"), "new", wrap)

    def test_a_close_in_an_except_block_stores_the_file(self):
        with self.overwrite() as file:
            try:
                raise KeyError
            except KeyError:
                file.close()
                self.assertEqual(self.db.read_text("/f"), "new")
