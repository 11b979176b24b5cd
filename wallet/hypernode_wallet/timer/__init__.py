"""Pays the holders while the maintainer is away. `setup.py` sets the timer up, and `timer.py` is one run of it."""
