"""In Chromium: all tabs share six connections to a server."""

import pytest

from tests.lib.cluster import Cluster
from tests.system.web.test_dashboard import View
from tests.system.web.webdriver import Browser


@pytest.mark.needs("chromedriver")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
@pytest.mark.parametrize("kind", ["tab", "window"])
def test_seven_open_logs_do_not_use_up_the_connections(cluster, kind):
    """A tab hides the others, whereas all windows are visible."""
    cluster.put({"name": "db", "command": ["/bin/sh", "-c", "echo hello; exec sleep 1000"]})
    with Browser() as browser:
        shows, handles = View(None, browser, None).wait_text, []
        for _ in range(7):
            handles.append(browser.new_window(kind))
            browser.open(f"{cluster.url()}/#/child/db/logs")
            shows(".log", "hello")
        for handle in handles:
            browser.switch_to(handle)
            name = f"child-{handles.index(handle)}"
            cluster.put({"name": name, "command": ["/bin/sleep", "1000"]})
            shows("#event-list", name)
            shows("#live-text", "Live")
            browser.click(".log")
            shows(".log-status", "Live")
            shows(".log", "hello")
            assert len(browser.texts(".log-line")) == 1, "lines after the log has resumed"
