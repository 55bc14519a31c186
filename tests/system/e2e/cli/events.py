"""`brood events --follow` prints each event once, wherever its stream is cut."""

import http.server
import json
import subprocess
import threading
import urllib.parse

from harness import expect, expect_equal, scenario


class CuttingProxy(http.server.BaseHTTPRequestHandler):
    """Forwards event streams, but ends each stream five lines later than the previous one. It
    serves nothing else, so the client does not learn the server's own address."""

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        if url.path != "/v1/events":
            self.send_error(404)
            return
        self.server.limit += 5
        path = self.path.replace("follow=true", "follow=false")
        response = self.server.cluster.get(path, headers={"Accept": self.headers["Accept"]})
        lines = response.text.splitlines(keepends=True)
        self.send_response(200)
        for name, value in response.headers.items():
            if name.lower().startswith(("x-", "content-type")):
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write("".join(lines[: self.server.limit]).encode())

    def log_message(self, *_):
        pass


@scenario(servers=1, agents=1)
def followed_events_are_complete_if_the_stream_is_cut_within_a_command(cluster):
    cluster.apply([{"name": "web", "count": 6, "command": ["/bin/sleep", "1000"]}])
    cluster.wait_all_running(6)
    command = ("events", "--topic", "child", "-o", "json")
    wanted = cluster.run(*command).stdout.splitlines(keepends=True)
    indexes = [json.loads(line)["index"] for line in wanted]
    expect(indexes[0] == indexes[5], f"the first cut is not within a command: {indexes}")

    with http.server.HTTPServer(("127.0.0.1", 0), CuttingProxy) as proxy:
        proxy.cluster, proxy.limit = cluster, 0
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{proxy.server_port}"
        follow = [cluster.brood, "--server", url, *command, "--follow"]
        with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as follower:
            try:
                for line in wanted:
                    expect_equal(follower.stdout.readline(), line, "the next event")
            finally:
                follower.kill()
        proxy.shutdown()
