#!/usr/bin/env python3
# coding: utf-8
"""hypernode-wallet connects a hypernode network to a relative of Bitcoin. Run this file with --help.

It needs Python 3.11 and nothing else. Below are the modules of wallet/hypernode_wallet in hypernode's
repository, unchanged, each in a string. Start reading at cli.py. The licence is MIT or Apache-2.0, as you choose.
"""

import sys

# Even Python 2 must be able to parse this file, or it would not get here. So types are in comments.
if sys.version_info < (3, 11):
    sys.stderr.write("error: this is Python %d.%d; install 3.11 or newer, and run that\n" % sys.version_info[:2])
    sys.exit(78)

from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec

PACKAGE = "hypernode_wallet"
# For each file of the package, the line of this file on which its text begins, and that text.
MODULES = {}  # type: dict[str, tuple[int, str]]


class Importer(Loader):
    """Lets `import` find the package in MODULES."""

    def find_spec(self, name, path, target=None):
        # type: (str, object, object) -> ModuleSpec | None
        package, _, module = name.partition(".")
        if package != PACKAGE:
            return None

        stem = module.replace(".", "/")
        init_file = stem + "/__init__.py" if stem else "__init__.py"
        is_package = init_file in MODULES
        file = init_file if is_package else stem + ".py"
        if file not in MODULES:
            return None
        return ModuleSpec(name, self, origin=file, is_package=is_package)

    def exec_module(self, module):
        # type: (object) -> None
        namespace = vars(module)
        line, text = MODULES[namespace["__spec__"].origin]
        # With the empty lines in front, a traceback shows the right lines of this file.
        exec(compile("\n" * (line - 1) + text, __file__, "exec"), namespace)


# bundle.rs puts the modules here.

if __name__ == "__main__":
    sys.meta_path.insert(0, Importer())
    sys.exit(import_module(PACKAGE + ".main").main())
