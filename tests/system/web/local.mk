# The dashboard in Chromium: run by hand or by runtests, since it wants a browser.
EXTRA_DIST += tests/system/web/run
