# docs: all pages are distributed. Those that the services' settings point at are installed, too.
EXTRA_DIST += docs/decisions docs/guides docs/internals docs/reference docs/tutorials docs/openapi.yaml docs/dashboard.png
