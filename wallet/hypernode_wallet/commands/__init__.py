"""The flags of all commands, and what joins several folders: running a maintainer's commands, `check`, and a server."""
