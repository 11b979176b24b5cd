"""Stands between a command and a coin's node, so that a test can act before and after each JSON-RPC call."""

import http.client
import json
import threading
from contextlib import closing, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer


@contextmanager
def rpc_proxy(node_port, on_step, answers=None, requests=None):
    """Yields its HOST:PORT. It calls `on_step("before METHOD")` and `on_step("after METHOD")`, and drops the call if
    that returns True. The methods in `answers` get that answer, and do not reach the node. Each request is
    added to the list `requests` before its first step."""

    answers = {} if answers is None else answers

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            request = self.rfile.read(int(self.headers["Content-Length"]))
            # The calls of a batch all have one method.
            calls = json.loads(request)
            method = (calls[0] if isinstance(calls, list) else calls)["method"]
            if requests is not None:
                requests.append(calls)
            if on_step(f"before {method}"):
                return
            status, body = (200, json.dumps(answers[method]).encode()) if method in answers else self.ask(request)
            if on_step(f"after {method}"):
                return
            with suppress(ConnectionError):
                self.send_response_only(status)
                self.end_headers()
                self.wfile.write(body)

        def ask(self, request):
            with closing(http.client.HTTPConnection("127.0.0.1", node_port)) as node:
                node.request("POST", self.path, request, {"Authorization": self.headers["Authorization"]})
                response = node.getresponse()
                return response.status, response.read()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
