#!/usr/bin/env python3
"""Runs `hypernode-wallet` from this repository. Its code is in wallet/; see docs/reference/wallet-tool.md."""

import sys
from pathlib import Path

if __name__ == "__main__":
    if sys.version_info < (3, 11):
        sys.exit("error: this is Python %d.%d; install 3.11 or newer, and run that" % sys.version_info[:2])
    # Cargo watches the package's folder, and would build the node again after Python has written its cache there.
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "wallet"))
    from hypernode_wallet.main import main

    main()
