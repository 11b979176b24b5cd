"""Runs the wallet's tests, and writes into a file which lines of the tool each one reaches.

The drawn stories are left out. They take most of the time, and a guard needs a test that does not depend on a seed.
"""

import json
import sys
import time
import unittest
from pathlib import Path

from coverage import Coverage


def each_test(suite):
    for it in suite:
        yield from each_test(it) if isinstance(it, unittest.TestSuite) else [it]


tests = [it for it in each_test(unittest.defaultTestLoader.discover("tests")) if "_drawn" not in it.id()]
coverage, traced = Coverage(data_file=None, include=["hypernode_wallet/**"]), []
coverage.start()
for test in tests:
    coverage.switch_context(test.id())
    began, result = time.monotonic(), unittest.TestResult()
    unittest.TestSuite([test]).run(result)
    traced.append({"name": test.id(), "seconds": time.monotonic() - began, "lines": {}})
    if not result.wasSuccessful():
        sys.exit(f"{test.id()}\n{(result.errors + result.failures)[0][1]}")
coverage.stop()

by_name, data = {it["name"]: it for it in traced}, coverage.get_data()
for file in data.measured_files():
    module = Path(file).relative_to(Path("hypernode_wallet").resolve()).as_posix()
    for line, names in data.contexts_by_lineno(file).items():
        for name in filter(None, names):
            by_name[name]["lines"].setdefault(module, []).append(line)
Path(sys.argv[1]).write_text(json.dumps(traced))
