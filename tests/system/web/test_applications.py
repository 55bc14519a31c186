"""In Chromium: the page of an application, with a token that may deploy only that application."""


import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.web.test_dashboard import View
from tests.system.web.webdriver import Browser

FIRST, SECOND, THIRD = "4f2a9c1e", "b7d03e55", "c19e8a42"
MESSAGES = {FIRST: "Add the basket", SECOND: "Faster <b>checkout</b>", THIRD: "Try new prices"}
PASSWORD = "correct-horse"


def manifest(stage, commit, directory, canary=0):
    """Each daemon writes its commit into a file that has the child's name."""
    shared = {"env": {"COMMIT": commit}, "secrets": {"PASSWORD": PASSWORD}}
    script = f"echo $COMMIT > {directory}/$BROOD_NAME.commit; exec sleep 1000"
    daemon = {"command": ["/bin/sh", "-c", script], "after": {f"{stage}-migrate": "completed"}}
    entries = {
        "migrate": {"command": ["/bin/true"], "restart": "temporary"},
        "report": {"command": ["/bin/true"], "schedule": {"cron": "17 4 29 2 *"}},
        "web": daemon | {"count": 2, "update": {"stable_ms": 0, "canary": canary}},
        "worker": daemon,
    }
    return {
        "application": stage,
        "git_sha": commit * 5,
        "message": MESSAGES[commit],
        "update": {"stable_ms": 0},
        "children": [shared | each | {"name": f"{stage}-{name}"} for name, each in entries.items()],
    }


@pytest.mark.needs("chromedriver")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_running_commit_is_found_and_the_application_is_rolled_back(cluster, screenshots):
    def wait_processes(stage, commit):
        names = ("web-0", "web-1", "worker")
        files = [cluster.public_directory() / f"{stage}-{name}.commit" for name in names]
        wait_until(
            f"{stage} runs {commit}",
            lambda: all(file.exists() and file.read_text().strip() == commit for file in files),
        )

    for stage, commit in ("shop", FIRST), ("staging", SECOND), ("shop", SECOND):
        cluster.api("POST", "/v1/apply?wait", manifest(stage, commit, cluster.public_directory()))
    wait_processes("shop", SECOND)
    rights = ("--read", "all", "--deploy", "application:shop", "--user", "root")
    token = cluster.run("token", "create", "ann", *rights).stdout.strip()
    with Browser(flags=["--ignore-certificate-errors"]) as browser:
        page = View(None, browser, screenshots)
        browser.open(cluster.url())
        browser.type("#token", token)
        browser.press("Enter")
        card = '#application-list [data-key="shop"]'
        page.wait_text(f'{card} [data-name="shop-worker"]', f"release 2 {SECOND}")
        listed = ["shop-report", "shop-web", "shop-worker", "shop-migrate"]
        page.wait_texts(f"{card} .workload-row > a", listed)
        page.shot("applications")

        page.click(f"{card} .card-name")
        page.wait_text(".page-reason", f"At release 2 (commit {SECOND}): {MESSAGES[SECOND]}")
        page.wait_text(".application-details table", f"shop-migrateranrelease 2 {SECOND}")
        page.shot("application")
        page.click("#tab-secrets")
        page.wait_text(".application-details", "PASSWORDshop-migrate, shop-report, shop-web")
        assert PASSWORD not in browser.text("body")
        page.shot("application-secrets")

        page.click("#tab-releases")
        page.wait_text('[data-release="1"]', "rollback target")
        page.click(".page-buttons [data-action=rollback]")
        page.wait_text("#dialog[open]", f"to release 1 (commit {FIRST}){MESSAGES[FIRST]}")
        page.wait_text("#dialog[open]", "Neither run again nor undone: shop-migrate")
        page.shot("application-rollback")
        page.confirm("Update shop-worker")
        page.wait_text('[data-release="3"]', f"{FIRST}succeededcurrentrollback to release 1")
        page.wait_text(".page-reason", f"At release 3 (commit {FIRST})")
        wait_processes("shop", FIRST)
        wait_processes("staging", SECOND)
        page.click('[data-release="2"] summary')
        page.wait_text('[data-release="2"] .diff', f"env/COMMIT{FIRST}{SECOND}")
        page.shot("application-releases")

        # Removing one workload would abort the canary release, and the dialog says so first.
        canary = manifest("shop", THIRD, cluster.public_directory(), canary=1)
        rollout = cluster.api("POST", "/v1/apply", canary)["rollout"]
        page.go("#/workload/shop-report")
        page.wait_text("#page .rollout", "awaits promotion")
        page.click(".page-buttons [data-action=remove]")
        page.wait_text("#dialog[open] button[value=yes]", "Remove and abort the release")
        page.shot("application-abort")
        page.confirm(rollout)
        page.wait_text(".page-reason", "Workload not found")

        page.go("#/application/shop")
        page.wait_text(".page-reason", f"(commit {THIRD}) and release 3 (commit {FIRST})")
        page.click(".page-buttons [data-action=remove]")
        page.confirm("Remove shop-worker")
        page.wait_text(".page-reason", "was removed")
        page.wait_text("#page .rollout", "succeededremove")
        page.click(".page-buttons [data-action=rollback]")
        page.confirm("Create shop-worker")
        page.wait_text('#page [data-name="shop-worker"]', "1/1 ready")

        page.go("#/application/staging")
        page.wait_text(".page-reason", f"At release 1 (commit {SECOND})")
        assert browser.texts("#page [data-action]") == []
