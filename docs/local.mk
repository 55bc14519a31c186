# docs: all pages are distributed. Those that the services' settings point at are installed, too.
EXTRA_DIST += docs/decisions docs/guides docs/internals docs/reference docs/tutorials docs/openapi.yaml docs/dashboard.png

# The JSON Schema for editors; tests/lint/check_spec_page generates it.
dist_pkgdata_DATA = docs/manifest.schema.json
