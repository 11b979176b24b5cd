#!/usr/bin/env python3
"""Runs `hypernode-wallet` from this repository. Its code is in programs/wallet; see docs/use/other-coins.md."""

import sys
from pathlib import Path

if __name__ == "__main__":
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "programs/wallet"))
    from hypernode_wallet.cli import main

    main()
