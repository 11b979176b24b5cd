"""Breaks the files that decide, sign or send, one place at a time, and runs the tests that reach that place.

mutmut lists the mutants. Its own runner would leave out properties, and run each test that enters a function, so this
one works on a copy of the tool, and goes by lines. The letters of texts, and what is only logged, are not mutated.
"""

import argparse
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import libcst
from mutmut.mutation import file_mutation

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[2]
WALLET = "wallet"
FILES = """coin/collateral coin/fees coin/mempool coin/wallet holder/attempts holder/change holder/holding
holder/leave holder/register payers/bismuth_payer payers/bitcoin_history payers/bitcoin_payer payers/bitcoin_upkeep
payers/block_rewards payers/merging payers/payees payers/payout_funding payers/payout_history payers/reward_owners
payouts/owed payouts/payer payouts/plan payouts/questions payouts/receipts timer/announcer timer/reckoner
timer/reserve timer/timer treasury/pay"""
CONFIGURATION = """[tool.mutmut]
source_paths = ["."]
disable_mutation_types = ["string.wrap", "string.lower", "string.upper"]
"""
# A mutant that takes so many times longer than the unbroken tool has got into a loop.
SLOWNESS_MAX = 10


@dataclass
class Mutant:
    file: str
    module: libcst.Module
    mutation: file_mutation.Mutation

    @property
    def name(self):
        """It has no line number, so a reason outlasts changes elsewhere in the file."""
        nodes = self.mutation.original_node, self.mutation.mutated_node
        before, after = (" ".join(self.module.code_for_node(it).split()) for it in nodes)
        line = self.module.code.splitlines()[self.mutation.source_span.start_line - 1].strip()
        return f"{self.file}: {line} | {before[:200]} -> {after[:200]}"

    @property
    def lines(self):
        return range(self.mutation.source_span.start_line, self.mutation.source_span.end_line + 1)

    @property
    def code(self):
        return self.module.deep_replace(self.mutation.original_node, self.mutation.mutated_node).code


class Visitor(file_mutation.MutationVisitor):
    def _skip_node_and_children(self, node):
        if isinstance(node, libcst.Call) and isinstance(node.func, libcst.Name) and node.func.value == "log":
            return True
        return not isinstance(node, libcst.FunctionDef) and super()._skip_node_and_children(node)


def list_mutants(file):
    source = (REPOSITORY / WALLET / "hypernode_wallet" / file).read_text()
    module, mutations, *_ = file_mutation.create_mutations(file, source)
    return [Mutant(file, module, it) for it in mutations if it.contained_by_top_level_function and it.source_span]


def copy_wallet(folder):
    """The tests also read recordings and the history, so the copy links to the rest of the repository."""
    shutil.copytree(REPOSITORY / WALLET, folder / WALLET)
    for name in "tests", "examples", ".git", ".ci", "config":
        (folder / name).symlink_to(REPOSITORY / name)
    return folder / WALLET


def run_python(wallet, *words, timeout=None):
    environment = os.environ | {"PYTHONPATH": f"{wallet}:{wallet}/tests", "TEST_SEED": "1", "TEST_SCALE": "1"}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    quiet = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
    return subprocess.run([sys.executable, *words], cwd=wallet, env=environment, timeout=timeout, **quiet)


def trace_tests(wallet):
    """Returns each test's name and seconds, and the lines that it reaches in each file. The fastest comes first."""
    done = run_python(wallet, HERE / "trace_tests.py", wallet / "traced.json")
    if done.returncode:
        raise SystemExit(f"{done.stderr}\nthe unbroken tool fails its tests: fix that first")
    return sorted(json.loads((wallet / "traced.json").read_text()), key=lambda it: it["seconds"])


def is_found(mutant, traced, unbroken):
    """Some places have no line of their own in a trace, such as a default value. All tests of the file then run."""
    tests = [it for it in traced if not set(it["lines"].get(mutant.file, [])).isdisjoint(mutant.lines)]
    tests = tests or [it for it in traced if mutant.file in it["lines"]]
    if not tests:
        return False

    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(unbroken.parent, folder, symlinks=True, dirs_exist_ok=True)
        (Path(folder, WALLET, "hypernode_wallet", mutant.file)).write_text(mutant.code)
        names, seconds = [it["name"] for it in tests], 5 + SLOWNESS_MAX * sum(it["seconds"] for it in tests)
        try:
            done = run_python(Path(folder, WALLET), "-m", "unittest", "--failfast", *names, timeout=seconds)
        except subprocess.TimeoutExpired:
            return True
    return done.returncode != 0


def parse_command_line():
    parser = argparse.ArgumentParser(description=__doc__)
    files = [f"{it}.py" for it in FILES.split()]
    parser.add_argument("files", nargs="*", default=files, help="such as payouts/owed.py")
    parser.add_argument("--count", type=int, default=300, help="how many mutants to draw (300)")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--again", type=Path, metavar="FILE", help="try only the survivors in this earlier output")
    parser.add_argument("--least", type=int, default=95, metavar="PERCENT", help="fail if fewer are found (95)")
    return parser.parse_args()


def main(folder):
    given = parse_command_line()
    again = given.again and set(re.findall(r"^survives: (.*)", given.again.read_text(), re.MULTILINE))
    reasons = tomllib.loads((HERE / "survivors.toml").read_text())
    os.chdir(folder)
    Path("pyproject.toml").write_text(CONFIGURATION)

    file_mutation.MutationVisitor = Visitor
    mutants = [it for file in given.files for it in list_mutants(file)]
    if again is None:
        drawn = random.Random(given.seed).sample(mutants, min(given.count, len(mutants)))
    else:
        drawn = [it for it in mutants if any(name.startswith(it.file) for name in again) and it.name in again]
    print(f"{len(drawn)} of {len(mutants)} mutants are drawn, with --seed {given.seed}", flush=True)

    unbroken = copy_wallet(folder / "unbroken")
    traced, found, explained = trace_tests(unbroken), 0, 0
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for mutant, is_killed in zip(drawn, pool.map(lambda it: is_found(it, traced, unbroken), drawn), strict=True):
            reason = not is_killed and reasons.get(mutant.name)
            found, explained = found + is_killed, explained + bool(reason)
            if not is_killed:
                print(f"harmless: {mutant.name}: {reason}" if reason else f"survives: {mutant.name}", flush=True)

    print(f"{found} of {len(drawn)} are found, and {explained} of the others are known to be harmless")
    return 100 * (found + explained) < given.least * len(drawn)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        sys.exit(main(Path(work)))
