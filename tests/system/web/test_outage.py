"""In Chromium: what the dashboard says when a node is lost, and then the only server."""

import pytest

from tests.system.web.test_dashboard import View
from tests.system.web.webdriver import Browser


@pytest.mark.needs("chromedriver")
@pytest.mark.timeout(600)
@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_the_dashboard_reports_a_lost_node_and_a_lost_server(cluster, screenshots):
    def shows(selector, text):
        view.wait_text(selector, text)

    cluster.put({"name": "db", "command": ["/bin/sleep", "1000"]})
    cluster.put({"name": "done", "command": ["/bin/true"], "restart": "temporary"}, "completed")
    with Browser() as browser:
        view = View(None, browser, screenshots)
        browser.open(cluster.url())
        shows("#job-list", "succeeded")
        shows("#health-facts", "1/1 children running")
        view.go("#/child/db/logs")
        shows(".log-status", "Live")

        cluster.kill_node("n1")
        shows(".log-status", "Its node is not responding")
        view.go("#/")
        shows('#problem-list [data-key="node/n1"] .problem-title', "n1")
        cluster.api("POST", "/v1/nodes/n1/confirm-dead")
        shows('#problem-list [data-key="node/n1"]', "are down: db")
        view.shot("node-lost")
        view.click('#problem-list [data-key="node/n1"] .problem-title')
        shows("#page .page-state", "lost")
        shows("#page .graphs", "Usage is not available")
        view.shot("node-lost-page")
        view.go("#/child/db/logs")
        shows(".log-status", "the agent cannot be reached")
        placeholder = browser.run(
            "return getComputedStyle(document.querySelector('.log'), '::before').content;"
        )
        assert "No output" not in placeholder, "a log that cannot be read is called empty"

        view.go("#/")
        cluster.kill("server-1")
        shows("#problem-list", "The state of the cluster is unknown")
        shows("#problem-list", "no other server")
        shows("#health-facts", "last response at")
        shows("#server-list .state", "unknown")
        shows("#node-list .state", "unknown")
        view.shot("server-down")
