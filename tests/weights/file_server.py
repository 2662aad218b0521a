"""An HTTP server on loopback for download tests."""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        self.server.on_request()
        self.wfile.write(self.server.response)

    def do_HEAD(self):
        self.wfile.write(self.server.response)

    def log_message(self, *args):
        pass


def response_with(content, length=None):
    """Return an HTTP response whose header announces ``length`` bytes, by default the length of ``content``."""
    return b'HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%b' % (length or len(content), content)


@contextmanager
def serving(content):
    """Yield a server that records each request in ``requests``, calls ``on_request`` and sends ``response``."""
    with ThreadingHTTPServer(('127.0.0.1', 0), _Handler) as server:
        server.response, server.requests, server.on_request = response_with(content), [], lambda: None
        server.url = f'http://127.0.0.1:{server.server_port}/net.pth'
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
