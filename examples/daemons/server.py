"""The service of python.yaml. It serves the file `greeting`, rereads the file on SIGHUP, and
finishes its requests on SIGTERM."""

import http.server
import os
import pathlib
import signal
import threading

GREETING = pathlib.Path("greeting")
SIGNALS = {signal.SIGHUP, signal.SIGTERM}


class Handler(http.server.BaseHTTPRequestHandler):
    timeout = 10  # seconds that an idle client can delay a stop
    greeting = GREETING.read_bytes()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.greeting)


signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
with http.server.ThreadingHTTPServer(
    ("127.0.0.1", int(os.environ["BROOD_PORT_HTTP"])), Handler
) as server:
    server.daemon_threads = False  # so that closing waits for them
    threading.Thread(target=server.serve_forever, daemon=True).start()
    while signal.sigwait(SIGNALS) == signal.SIGHUP:
        Handler.greeting = GREETING.read_bytes()
    server.shutdown()
