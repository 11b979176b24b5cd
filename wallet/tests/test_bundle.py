"""The single file that holders download, run far from the repository."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

WALLET = Path(__file__).resolve().parents[1]


class Bundle(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.text = subprocess.check_output([WALLET / "bundle"], encoding="utf-8")

    def run_file(self, text, newline="\n"):
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "bitcoin_ledger (1).py")
            file.write_text(text, encoding="utf-8", newline=newline)
            return subprocess.run([sys.executable, "-I", file, "--help"], capture_output=True, text=True)

    def test_each_module_is_in_it_unchanged(self):
        for module in (WALLET / "hypernode_wallet").rglob("*.py"):
            self.assertTrue(module.read_text(encoding="utf-8") in self.text, module)

    def test_it_runs_as_windows_saves_it(self):
        ran = self.run_file(self.text, newline="\r\n")
        self.assertEqual((ran.returncode, ran.stderr), (0, ""))
        self.assertIn("register", ran.stdout)

    def test_traceback_shows_the_line_of_the_file(self):
        lines = self.text.split("\n")
        index = lines.index("import argparse", lines.index("# cli.py ".ljust(102, "=")))
        lines[index] = "1 / 0"
        self.assertIn(f"line {index + 1}, in <module>\n    1 / 0", self.run_file("\n".join(lines)).stderr)

    def test_older_python_is_told_what_to_install(self):
        ran = self.run_file("import sys; sys.version_info = (3, 9, 2)\n" + self.text)
        self.assertEqual(ran.returncode, 78)
        self.assertIn("this is Python 3.9; install 3.11", ran.stderr)
