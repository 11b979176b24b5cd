"""The API of a node in a `Cluster`, and the records that tests have written through it."""

import http.client
import json
import socket


class Api(http.client.HTTPConnection):
    """The API of a node, on its Unix socket."""

    def __init__(self, net, node):
        super().__init__("node", timeout=15)
        self.path = f"{net.directory}/{node}/api.sock"

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)

    def ask(self, path, body=None, headers=()):
        """The answer; nothing if the node does not answer."""
        try:
            self.request("POST" if body else "GET", path, json.dumps(body) if body else None, dict(headers))
            return json.loads(self.getresponse().read())
        except (OSError, http.client.HTTPException, ValueError):
            return None
        finally:
            self.close()


def read(net, node):
    """All sealed records of a node, as writer and text."""
    api, height, found = Api(net, node), 1, []
    while height:
        answer = api.ask(f"/v1/records?topic=test&from={height}")
        if answer:
            found += [(record["sender"], record["content"]) for record in answer["records"] if record["sealed"]]
            height = answer["next"]
    return found
