"""replica.py PORT VERSION [FILE]: an HTTP server that takes a moment to start, and finishes the
requests that it has accepted before it exits. Each response takes 20 ms from its first byte to its
last. While FILE exists, it crashes at its start."""

import os
import signal
import socketserver
import sys
import threading
import time


class Answer(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
        time.sleep(0.02)
        self.wfile.write(sys.argv[2].encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 64


if any(map(os.path.exists, sys.argv[3:])):
    sys.exit(f"opening the database\nversion {sys.argv[2]}: no such column: price")
time.sleep(0.1)
with Server(("", int(sys.argv[1])), Answer) as server:
    # Not a signal handler: one that starts a thread can deadlock with the code that it interrupts.
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    threading.Thread(target=server.serve_forever, args=(0.02,)).start()
    signal.sigwait([signal.SIGTERM])
    server.shutdown()
