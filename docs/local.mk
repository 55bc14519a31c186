# docs: all pages are distributed. Those that the services' settings point at are installed, too.
EXTRA_DIST += $(wildcard $(srcdir)/docs/*.md) docs/decisions docs/openapi.yaml docs/dashboard.png
dist_doc_DATA = docs/deploying.md docs/monitoring.md docs/operating.md docs/packages.md docs/GUARANTEES.md docs/RECOVERY.md docs/secrets.md docs/security.md docs/certificates.md docs/tokens.md docs/output.md docs/reverse-proxy.md
