"""The requests that a new user guesses: each one works, or its error names the one that does."""

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import call, wait_until

SITE = "name: site\ncount: 2\ncommand: [sleep, '%d']\nupdate: {stable_ms: 0}\n"
YAML, JSON, PATCH = "application/yaml", "application/json", "application/merge-patch+json"


@pytest.mark.needs("curl")
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_guessed_requests_work_or_name_the_right_one(cluster):
    def curl(method, path, body=None, kind=None, status="2", says=""):
        output = call(
            *("curl", "-sS", "-w", "%{http_code}", "-X", method, cluster.url() + path),
            *(["--data-binary", body] if body else []),
            *(["-H", f"Content-Type: {kind}"] if kind else []),
        )
        assert output[-3:].startswith(status) and says in output, f"{method} {path}: {output}"
        wait_until(
            "no rollout is running",
            lambda: not cluster.api("GET", "/v1/rollouts?state=running")["items"],
        )

    for seconds in 1000, 1001:
        curl("POST", "/v1/apply", SITE % seconds, YAML)
    site = "/v1/services/site"
    curl("GET", "/v1", says='"/v1/services"')
    curl("GET", "/v1/status")
    curl("GET", "/healthz", says="ready")
    curl("GET", "/v1/services", says='"site"')
    curl("GET", site)
    curl("GET", f"{site}/logs", status="404", says="GET /v1/logs?about=")
    curl("GET", "/v1/logs?about=site")
    curl("GET", "/v1/children/site-0/logs?tail=10")
    curl("POST", f"{site}/restart", status="404", says="POST /v1/workloads")
    curl("POST", "/v1/workloads", '{"verb":"restart","names":["site"]}')
    curl("POST", f"{site}/scale", '{"count":3}')
    curl("POST", "/v1/applications/site/rollback")
    curl("PUT", "/v1/services/api", '{"count":2,"command":["sleep","1000"]}', JSON)
    curl("GET", "/v1/children?state=running&service=site", says='"site-0"')

    curl("PATCH", site, '{"count":3}', PATCH, "400", says=f"POST {site}/scale")
    curl("PATCH", site, '{"env":{}}', PATCH, "400", says=f"PUT {site}")
    curl("GET", "/v1/pods", status="404", says="GET /v1/children")
    curl("GET", "/health", status="404", says="GET /healthz")
    curl("DELETE", site)
