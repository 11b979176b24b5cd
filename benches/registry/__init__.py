"""The parts of `benches/full-registry` and `benches/lightness`.

stage.py      the script that plays all other members, and the machine of the measured node
live.py       a round in which the node takes part
usage.py      what the node has used in that round, and what that makes in an hour
history.py    catching up, and a start on a long chain
meters.py     CPU time, wake-ups and private memory of a process
programs.py   builds the programs and the script, and knows how the last release differs
parts.py      what `benches/lightness` runs, and the aims
aims.py       ranks its figures, and prints their table
"""

import sys
from pathlib import Path

# These modules use the harness of the system tests.
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/system"))
