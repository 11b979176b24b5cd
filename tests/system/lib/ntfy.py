"""A stand-in for ntfy on the backbone of `internet.py`: it takes texts by HTTPS, and keeps them."""

import ssl
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from .internet import sh

# Boards write for other members only to a public name at a public address, on the usual port.
NAME, IP = "ntfy.example.org", "13.0.0.1"
# The certificate is also valid for the names of `services.py`, and for the real server of `third_parties.py`.
SERVICES_DOMAIN, PUBLIC_NAME = "village.example.org", "ntfy.sh"


@dataclass(frozen=True)
class Message:
    at: float
    owner: str
    # A real server does not tell a phone who has written.
    sender_ip: str | None
    text: str


class Server(ThreadingHTTPServer):
    # Hundreds of probes may come at once.
    request_queue_size = 1024

    def handle_error(self, request, client_address):
        """Connections break whenever a test cuts a line, so only other errors are printed."""
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)


class Ntfy:
    """Each owner has the page `contact(owner)`. Senders have to trust the file `certificate`."""

    def __init__(self, name_server, directory, log, now=time.time):
        self.messages, self.certificate = [], directory / "ntfy.pem"
        key = self.key = directory / "ntfy.key"
        names = f"DNS:{NAME},DNS:{PUBLIC_NAME},DNS:*.{SERVICES_DOMAIN}"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc"]
            + ["-subj", f"/CN={NAME}", "-addext", f"subjectAltName={names}"]
            + ["-keyout", key, "-out", self.certificate],
            check=True,
            capture_output=True,
        )
        sh(f"ip address add {IP} dev lo")
        name_server.names[NAME] = [IP]
        messages = self.messages

        class Page(BaseHTTPRequestHandler):
            def do_POST(self):
                text = self.rfile.read(int(self.headers["Content-Length"])).decode()
                message = Message(now(), self.path.lstrip("/").partition("?")[0], self.client_address[0], text)
                messages.append(message)
                log(f"message to {message.owner} from {message.sender_ip}: {text}")
                self.do_HEAD()

            # Boards find out with this whether their line works.
            def do_HEAD(self):
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        self.tls, self.servers = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), []
        self.tls.load_cert_chain(self.certificate, key)
        self.server = self.serve((IP, 443), Page)

    def serve(self, address, handler):
        """Runs an HTTPS server with our certificate, until `close`."""
        server = Server(address, handler)
        # The handshake is left to each request's thread: a sender may lose its line in the middle of one.
        server.socket = self.tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.servers.append(server)
        return server

    @staticmethod
    def contact(owner):
        return f"https://{NAME}/{owner}"

    def close(self):
        for server in self.servers:
            server.shutdown()
            server.server_close()
