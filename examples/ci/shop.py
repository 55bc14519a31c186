#!/usr/bin/env python3
"""Stands in for your program: `shop.py migrate`, or `shop.py PORT`, which answers with its
version."""

import http.server
import pathlib
import sys

VERSION = pathlib.Path(__file__).with_name("VERSION").read_text(encoding="utf-8")


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(VERSION.encode())


if sys.argv[1] == "migrate":
    print("migrated to", VERSION.strip())
else:
    http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Shop).serve_forever()
