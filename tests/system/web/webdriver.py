"""A small WebDriver client over chromedriver's HTTP interface; the standard library alone."""

import base64
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

from tests.lib.harness import DEADLINE_S

CHROMIUM_FLAGS = [
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-default-apps",
    "--disable-extensions",
    # These save processor time: no hidden pages for the address bar, and no animations.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI",
    "--force-prefers-reduced-motion",
    "--window-size=1440,900",
]
NICE = -5  # the same as a server's
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
KEYS = {"Enter": "\ue007", "Escape": "\ue00c", "Tab": "\ue004", "ArrowDown": "\ue015"}
# Cancels the next click unless it reaches an element that matches the selector.
GUARD_CLICK = """
    const guard = window.clickGuard = {controller: new AbortController(), hasMissed: false};
    addEventListener('click', (event) => {
      if (!event.isTrusted || event.target.closest(arguments[0])) return;
      guard.hasMissed = true;
      event.preventDefault();
      event.stopImmediatePropagation();
    }, {capture: true, once: true, signal: guard.controller.signal});"""
END_CLICK_GUARD = "window.clickGuard?.controller.abort(); return window.clickGuard?.hasMissed;"


class WebDriverError(Exception):
    pass


def raise_priority(session):
    """The kernel may share the processors between sessions first. All processes of a browser would
    then get as much time as one of the dozens of daemons and children that other tests run."""
    with contextlib.suppress(FileNotFoundError, PermissionError):
        pathlib.Path(f"/proc/{session}/autogroup").write_text(str(NICE), encoding="ascii")


class Browser:
    """One Chromium with a fresh profile, driven by a chromedriver of its own. Use it in a
    `with`."""

    def __init__(self, port=0, flags=()):
        self.flags = flags
        self.profile = tempfile.mkdtemp(prefix="brood-web-")
        self.driver = None
        self.session = None
        try:
            self._start(port)
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _start(self, port):
        program = shutil.which("chromedriver")
        if program is None:
            raise WebDriverError("chromedriver is not installed (Debian: chromium-driver)")
        # A session of its own, so that the browser's processes can be ended with it.
        self.driver = subprocess.Popen(
            [program, f"--port={port}"],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        raise_priority(self.driver.pid)
        for line in self.driver.stdout:
            if "started successfully on port" in line:
                self.url = "http://127.0.0.1:" + line.rsplit(" ", 1)[1].strip().rstrip(".")
                break
        else:
            raise WebDriverError("chromedriver ended before it listened")
        answer = self._request(
            "POST",
            "/session",
            {
                "capabilities": {
                    "alwaysMatch": {
                        "browserName": "chrome",
                        "timeouts": {"script": DEADLINE_S * 1000},  # the default is 30 s
                        "goog:loggingPrefs": {"browser": "ALL"},
                        "goog:chromeOptions": {
                            "args": [
                                *CHROMIUM_FLAGS,
                                *self.flags,
                                f"--user-data-dir={self.profile}",
                            ]
                        },
                    }
                }
            },
        )
        self.session = answer["sessionId"]

    def _request(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            self.url + path, data=data, method=method, headers={"Content-Type": "application/json"}
        )
        try:
            with urllib.request.urlopen(request, timeout=3 * DEADLINE_S) as answer:
                return json.load(answer)["value"]
        except urllib.error.HTTPError as error:
            value = json.load(error)["value"]
            raise WebDriverError(f"{value['error']}: {value['message'].splitlines()[0]}") from None

    def _command(self, method, path, body=None):
        return self._request(method, f"/session/{self.session}{path}", body)

    def close(self):
        """Ends the browser and its driver, whatever state they are in."""
        if self.session is not None:
            try:
                self._request("DELETE", f"/session/{self.session}")
            except (WebDriverError, OSError):
                pass  # it is killed below
        if self.driver is not None:
            try:
                os.killpg(self.driver.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            self.driver.stdout.close()
            self.driver.wait()
        shutil.rmtree(self.profile, ignore_errors=True)

    # ---- what a test does

    def open(self, url):
        self._command("POST", "/url", {"url": url})

    def new_window(self, kind):
        """Opens a "tab" or a "window", switches to it, and returns its handle."""
        handle = self._command("POST", "/window/new", {"type": kind})["handle"]
        self.switch_to(handle)
        return handle

    def switch_to(self, handle):
        self._command("POST", "/window", {"handle": handle})

    def reload(self):
        self._command("POST", "/refresh", {})

    def run(self, script, *arguments):
        """Runs JavaScript in the page and answers what it returns."""
        return self._command("POST", "/execute/sync", {"script": script, "args": list(arguments)})

    def find(self, selector):
        """Waits until the page has such an element, and returns its id."""
        script = "return document.querySelector(arguments[0]);"
        return self.wait(script, selector, what=f"{selector} is shown")[ELEMENT]

    def click(self, selector):
        """The browser finds the element's position, and only then clicks there. A click that
        finds the element replaced, or hits another one, has no effect and is repeated."""
        for _ in range(20):
            element = self.find(selector)
            self.run(GUARD_CLICK, selector)
            try:
                self._command("POST", f"/element/{element}/click", {})
                has_failed = False
            except WebDriverError as error:
                if not str(error).startswith("stale element reference"):
                    raise
                has_failed = True
            has_missed = self.run(END_CLICK_GUARD)
            if not has_failed and not has_missed:
                return
        raise WebDriverError(f"{selector} keeps moving")

    def type(self, selector, text):
        self._command("POST", f"/element/{self.find(selector)}/value", {"text": text})

    def press(self, key):
        """One key, to whatever has the focus."""
        code = KEYS.get(key, key)
        actions = [{"type": "keyDown", "value": code}, {"type": "keyUp", "value": code}]
        self._command(
            "POST", "/actions", {"actions": [{"type": "key", "id": "keys", "actions": actions}]}
        )

    def text(self, selector):
        return self.run(
            "const node = document.querySelector(arguments[0]); return node ? node.textContent : "
            "'';",
            selector,
        )

    def texts(self, selector):
        return self.run(
            "return [...document.querySelectorAll(arguments[0])].map((node) => node.textContent);",
            selector,
        )

    def wait(self, script, *arguments, seconds=DEADLINE_S, what=None):
        """Waits until the JavaScript returns something true, and answers it."""
        deadline = time.monotonic() + seconds
        while True:
            value = self.run(script, *arguments)
            if value:
                return value
            if time.monotonic() > deadline:
                raise WebDriverError(f"not within {seconds} s: {what or script}")
            time.sleep(0.1)

    def devtools(self, command, **parameters):
        return self._command("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def size(self, width, height, mobile=False):
        self.devtools(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=mobile,
        )

    def scheme(self, scheme):
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.devtools("Emulation.setEmulatedMedia", features=features)

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self._command("GET", "/screenshot")))

    def console(self):
        """What has been written to the console since the last call: a list of {level, message}."""
        return self._command("POST", "/se/log", {"type": "browser"})
