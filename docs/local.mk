# docs: every page is distributed and installed, without being listed here.
# The installed copy has the shape of the source tree, so that relative links work in both. A link may lead only to a file that is
# installed by this rule; tests/lint/check_references checks that.
top_pages = README.md NEWS SECURITY.md THIRD-PARTY-NOTICES.md CONTRIBUTING.md tests/README.md
EXTRA_DIST += docs $(top_pages)
nobase_doc_DATA = $(top_pages) $(pages_in_docs) $(linked_examples)
pages_in_docs = $(shell cd $(srcdir) && find docs -type f | grep -E '\.(md|png|svg|json|yaml)$$' | LC_ALL=C sort)
linked_examples = $(dist_examples_DATA) $(dist_recipes_DATA) $(dist_examplesci_DATA) $(dist_examplesci_SCRIPTS) \
	$(dist_examplesdeploy_DATA) $(dist_stacks_DATA) $(dist_prometheus_DATA)

# libraft is linked statically, so its licence notice accompanies the program.
libraft_noticedir = $(docdir)/licenses/libraft-dev
libraft_notice_DATA = $(wildcard $(LIBRAFT_PREFIX)/share/doc/libraft-dev/copyright)

# manifest.schema.json and parts of openapi.yaml and reference/spec.md are generated from the schema. They are committed, so that
# they can be read without a build.
.PHONY: update-api-docs check-api-docs
update-api-docs check-api-docs: $(descriptor_set)
	$(AM_V_at)$(apigen) $(@:-api-docs=-docs) $(descriptor_set)

# The documentation as a website, in site/. This needs MkDocs with the theme Material.
EXTRA_DIST += mkdocs.yml build-aux/site_hooks.py
.PHONY: site
site:
	@command -v mkdocs >/dev/null || { echo "This needs the packages mkdocs and mkdocs-material." >&2; exit 1; }
	$(AM_V_at)PYTHONDONTWRITEBYTECODE=1 mkdocs build --config-file $(srcdir)/mkdocs.yml --site-dir $(abs_builddir)/site
	@echo "To read the site, run: python3 -m http.server -b 127.0.0.1 -d $(abs_builddir)/site"
