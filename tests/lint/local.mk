# tests/lint: checks that read the source or the objects. test_lint.py runs them.
EXTRA_DIST += $(wildcard $(srcdir)/tests/lint/check_*) tests/lint/pure_symbols tests/lint/search_site.mjs

# `make analyze` runs clang-tidy with .clang-tidy on each C file of the product, and `make analyze ANALYZE="FILE..."` on some.
# Releases of clang-tidy differ in what they find, so it is always the same one.
ANALYZE = %.c
analyzed = $(sort $(filter-out tests/% examples/%,$(filter $(ANALYZE),$(DIST_SOURCES))))
analyze/%: % $(BUILT_SOURCES)
	@clang-tidy-19 --quiet $< -- -std=gnu23 -fno-caret-diagnostics $(DEFS) $(DEFAULT_INCLUDES) $(filter-out -MMD -MP,$(AM_CPPFLAGS)) $(CPPFLAGS)

.PHONY: analyze
analyze:
	@$(MAKE) $(AM_MAKEFLAGS) --keep-going $(addprefix analyze/,$(analyzed))
	@echo "$(words $(analyzed)) files analyzed"
