#!/usr/bin/env python3
"""Gives each name to the first member that claims it. Usage: names.py http://HOST:PORT TOKEN_FILE"""

import json
import sys
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

node, token = sys.argv[1].rstrip("/"), Path(sys.argv[2]).read_text().split()[-1]
owners: dict[str, str] = {}  # The state. Every member computes the same from the same records.
height = 0  # All records up to this block are in the state.


def ask(path: str, body: object = None) -> Any:
    data = json.dumps(body).encode() if body else None
    return urlopen(Request(node + path, data, {"Authorization": f"Bearer {token}"}))


for typed in sys.stdin:
    # 1. Write the claim into the log. An empty line only reads.
    if name := typed.strip():
        ask("/v1/records?wait=sealed", {"topic": "names", "content": name}).close()
    # 2. Ask the voters how far the log is final, so that we miss no claim of another member.
    newest = json.load(ask("/v1/fresh"))["height"]
    # 3. Apply the new records, in the order that all members have.
    with ask(f"/v1/stream?topic=names&from={height + 1}&progress=1") as stream:
        while height < newest:
            line = next(stream).decode()
            if line.startswith("data: "):
                record = json.loads(line.removeprefix("data: "))
                owners.setdefault(record["content"], record["sender_address"])
            elif line.startswith(": sealed "):
                height = int(line.removeprefix(": sealed "))
    print(json.dumps(owners), flush=True)
