"""Strangers who reload the public list of masternodes as fast as the node answers."""

import http.client
import re
import threading
from collections import Counter
from contextlib import closing
from typing import Self


def get(host: str, path: str) -> tuple[int, str]:
    with closing(http.client.HTTPConnection(host, timeout=30)) as connection:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def find_paths(host: str) -> list[str]:
    """All that a browser asks for when it opens the list."""
    paths = ["/masternodes"]
    for path in paths:
        names = re.findall(r'(?:"page/\w+/|^import .*"\./)([\w./-]+)"', get(host, path)[1], re.MULTILINE)
        paths += [it for it in dict.fromkeys(f"/page/{name}" for name in names) if it not in paths]
    return [*paths, "/overview/masternodes?limit=25&search="]


class Visitors:
    """They reload while this context is open. `answers` counts the statuses, and the errors by their names."""

    def __init__(self, host: str, count: int) -> None:
        self.host, self.paths = host, find_paths(host)
        self.answers: Counter[int | str] = Counter()
        self.lock, self.is_over = threading.Lock(), threading.Event()
        self.threads = [threading.Thread(target=self.reload) for _ in range(count)]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        for thread in self.threads:
            thread.join()

    def reload(self) -> None:
        while not self.is_over.is_set():
            for path in self.paths:
                try:
                    answer: int | str = get(self.host, path)[0]
                except (OSError, http.client.HTTPException) as error:
                    answer = type(error).__name__
                with self.lock:
                    self.answers[answer] += 1
