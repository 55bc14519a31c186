"""The worker of file_figures.py. A POST changes one row of the SQLite database in its directory."""

import http.server
import os
import sqlite3

CHANGE_A_ROW = "UPDATE rows SET text = hex(randomblob(40)) || substr(text, 81) WHERE rowid = 500"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        database.execute(CHANGE_A_ROW)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    database = sqlite3.connect(os.environ["BROOD_DATA_DIR"] + "/rows.db", isolation_level=None)
    address = os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])
    http.server.HTTPServer(address, Handler).serve_forever()
