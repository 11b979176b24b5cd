#!/usr/bin/env python3
"""Writes each line of its input into the chain exactly once, and waits until all are sealed: journalctl | append.py TOPIC [SOCKET]

Only Python's standard library is needed. `Node` is all that a program needs to write records and to read them.
"""
import http.client
import json
import socket
import sys
import time
import uuid
from urllib.parse import quote


class Refused(Exception):
    """The node has understood the request, and will not do it."""


class Node:
    """A node on this machine."""

    def __init__(self, path="/run/hypernode/api.sock"):
        self.path = path

    def ask(self, method, path, body=None, key=None):
        """The answer of the node as a dictionary. While the node is not there, or has no room, it is asked again."""
        headers = {"Idempotency-Key": key} if key else {}
        is_told = False
        while True:
            connection = http.client.HTTPConnection("node", timeout=15)
            connection.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                connection.sock.connect(self.path)
                connection.request(method, path, json.dumps(body) if body else None, headers)
                response = connection.getresponse()
                answer = json.loads(response.read())
            except (FileNotFoundError, PermissionError) as why:
                raise Refused(f"{self.path}: {why.strerror}") from None
            except (OSError, http.client.HTTPException) as why:
                if not is_told:
                    print(f"{self.path}: {why}; trying again", file=sys.stderr)
                is_told = True
                time.sleep(1)
                continue
            finally:
                connection.close()
            if response.status == 200:
                return answer
            if response.status not in (429, 503):
                raise Refused(answer["error"]["message"])
            time.sleep(min(answer["error"].get("retry_after", 1), 10))

    def write(self, topic, text):
        """Writes a text once, however often it has to be sent. Returns its number."""
        return self.ask("POST", "/v1/records", {"topic": topic, "content": text}, str(uuid.uuid4()))["number"]

    def wait(self, number):
        """Returns a record as soon as it is sealed: from then on nobody can change it."""
        while not (record := self.ask("GET", f"/v1/records/{number}"))["sealed"]:
            time.sleep(0.5)
        return record

    def read(self, topic, height=1):
        """All sealed records about a topic, in the order that all members have."""
        while height:
            answer = self.ask("GET", f"/v1/records?topic={quote(topic)}&from={height}")
            yield from (record for record in answer["records"] if record["sealed"])
            height = answer["next"]

    def follow(self, topic, height=1):
        """The same, and then each new record as soon as it is sealed, for ever."""
        while True:
            answer = self.ask("GET", f"/v1/records?topic={quote(topic)}&from={height}")
            yield from (record for record in answer["records"] if record["sealed"])
            if answer["follow_from"] == height:
                time.sleep(1)
            height = answer["follow_from"]


def main():
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    topic, node = sys.argv[1], Node(*sys.argv[2:])
    numbers, at = [], 0
    try:
        for at, line in enumerate(sys.stdin.buffer, 1):
            # Windows puts a mark in front, and a carriage return at the end.
            text = line.decode("utf-8-sig").rstrip("\r\n")
            if text:
                numbers.append(node.write(topic, text))
    except (Refused, UnicodeDecodeError) as why:
        why = why if isinstance(why, Refused) else "it is no text in UTF-8"
        sys.exit(f"line {at} and those after it are not written: {why}")
    try:
        if numbers:
            last = node.wait(numbers[-1])
            print(f"{len(numbers)} lines are written, the last one as record {last['number']} in block {last['height']}")
    except Refused as why:
        sys.exit(str(why))


if __name__ == "__main__":
    main()
