import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import brood

notes = brood.start(state=[])


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        note = self.rfile.read(int(self.headers["Content-Length"])).decode()
        notes.transaction(lambda worker: worker.state.append(note))
        self.do_GET()

    def do_GET(self):
        page = notes.transaction(lambda worker: "\n".join(worker.state))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(page.encode())


ThreadingHTTPServer((os.environ["BROOD_ADDRESS"], int(os.environ["PORT"])), Handler).serve_forever()
