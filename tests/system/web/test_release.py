"""A release from the dashboard of a secured cluster, from sign-in to rollback. axe-core checks the
accessibility of each page on the way."""

import pathlib

import pytest

from tests.lib.managed import ManagedCluster
from tests.system.openapi.test_openapi import install
from tests.system.web.test_dashboard import View
from tests.system.web.webdriver import Browser

pytestmark = pytest.mark.needs("chromedriver", "npm")

MANIFEST = """\
application: shop
message: First release
children:
  - name: web
    count: 2
    command: [/bin/sh, -c, 'echo "serving $COLOUR"; exec sleep 1000']
    env: {COLOUR: blue}
    secrets: {PASSWORD: correct-horse}
    update: {canary: 1, stable: 0s}
"""
# The page is live, so it may remove an element while axe-core examines it.
SERIOUS_VIOLATIONS = """
return axe.run({resultTypes: ['violations'], elementRef: true}).then(({violations}) => violations
    .filter(({impact}) => impact === 'serious' || impact === 'critical')
    .flatMap(({nodes}) => nodes.filter((node) => node.element.isConnected))
    .map((node) => `${node.html} ${node.failureSummary}`));
"""


@pytest.fixture
def axe(options):
    """The source of axe-core."""
    install(pathlib.Path(__file__).parent / "axe", f"{options.build}/npm-axe")
    return pathlib.Path("node_modules/axe-core/axe.min.js").read_text(encoding="utf-8")


class Page(View):
    def audit(self, name):
        for device, width, height, scheme in (
            ("phone", 390, 844, "dark"),
            ("desktop", 1360, 900, "light"),
        ):
            self.browser.size(width, height, mobile=device == "phone")
            self.browser.scheme(scheme)
            self.browser.wait(
                "return innerWidth === arguments[0] && "
                "[...document.querySelectorAll('html, #page-panel, #dialog')]"
                ".every((box) => box.scrollWidth <= box.clientWidth);",
                width,
                what=f"{name} fits a {device}",
            )
            self.shot(f"release-{name}-{device}")
            assert self.browser.run(SERIOUS_VIOLATIONS) == [], f"{name} on a {device}"

    def manifest(self):
        return self.browser.wait("return document.querySelector('textarea:enabled')?.value;")

    def review(self, text):
        self.manifest()
        self.browser.run(
            "const area = document.querySelector('textarea'); area.value = arguments[0];"
            "area.dispatchEvent(new Event('input'));",
            text,
        )
        self.click("[data-action=review]")


@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_service_is_created_edited_promoted_and_rolled_back(axe, cluster, screenshots):
    def colours():
        return sorted(cluster.child(f"web-{i}")["spec"]["env"]["COLOUR"] for i in range(2))

    def scale(count):
        cluster.api("POST", "/v1/services/web/scale?wait", {"count": count})

    cluster.api("PATCH", "/v1/cluster", {"name": "production"})
    rights = ("--read", "all", "--deploy", "application:shop", "--user", "root")
    token = cluster.run("token", "create", "ann", *rights).stdout.strip()
    with Browser(flags=["--ignore-certificate-errors"]) as browser:
        page = Page(None, browser, screenshots)
        browser.devtools("Page.addScriptToEvaluateOnNewDocument", source=axe)
        browser.open(cluster.url())
        browser.type("#token", token)
        browser.press("Enter")
        page.wait_text("#cluster-name", "production")

        page.click("#new-workload:not([hidden])")
        page.review(MANIFEST.replace("count", "replicas"))
        page.wait_text(".editor-errors", "Line 5")
        page.audit("editor")
        page.review(MANIFEST)
        page.confirm("Create web: 2 replicas")
        page.wait_text("#page .rollout", "succeeded")

        # A colleague scales the service after the plan was made.
        page.click("#tab-spec")
        edited = page.manifest().replace("blue", "green")
        page.review(edited)
        page.wait_text("#dialog[open]", "Apply this plan?")
        scale(3)
        page.confirm()
        page.wait_text(".editor-errors", "the plan has changed")
        page.review(edited)
        page.wait_text("#dialog[open]", "web has changed since you opened it")
        page.wait_text("#dialog .plan", "3 → 2 replicas")
        browser.press("Escape")
        scale(2)

        page.click("#tab-logs")
        for replica in ("web-0", "web-1"):
            page.wait_text("#page .log", f"{replica} | serving blue")
        page.audit("log")
        page.click("#tab-spec")
        assert page.manifest() == edited, "the text after a visit to another tab"
        page.review(edited)
        page.wait_text("#dialog[open] .plan", "Update web: 2 replicas, with a restart")
        assert browser.texts("#dialog .diff li *") == ["env/COLOUR", "blue", "green"], "plan"
        page.audit("plan")
        assert colours() == ["blue", "blue"], "the replicas before the confirmation"
        page.confirm()

        page.wait_text("#page .rollout", "awaits promotion")
        page.wait_text(".replicas", "canary")
        (canary,) = browser.texts(".replicas td:has(.tag) a")
        assert cluster.child(canary)["spec"]["env"] == {"COLOUR": "green"}
        assert colours() == ["blue", "green"], "the replicas before the promotion"
        page.wait_text("#page .graph[data-field=memory_bytes]", "MiB")
        page.audit("canary")
        page.click("#page [data-action=promote]")
        page.confirm("1 of 2 steps are done")
        page.wait_text("#page .rollout", "succeeded")
        assert colours() == ["green", "green"], "the replicas after the promotion"

        page.click(".trail li:last-child a")
        page.wait_text(".application-details", "release 2")
        page.audit("application")
        page.click("#tab-secrets")
        page.wait_text(".application-details", "PASSWORD")
        page.audit("secrets")
        page.click("#tab-releases")
        page.wait_text('[data-release="1"]', "First release")
        page.click('[data-release="2"] summary')
        page.wait_text('[data-release="2"] .diff', "env/COLOURbluegreen")
        page.audit("history")
        page.click(".page-buttons [data-action=rollback]")
        page.confirm("2 replicas, with a restartenv/COLOURgreenblue")
        page.wait_text("#rollout-list", "websucceededrollback")
        assert colours() == ["blue", "blue"], "the replicas after the rollback"
        page.go("#/")
        browser.find("#page[hidden]")
        page.audit("overview")
