# web: the dashboard, compiled into the program as a table of files.
WEB_FILES = web/index.html web/style.css web/favicon.svg web/app.js web/access.js web/api.js web/store.js web/problems.js web/format.js \
	web/children.js web/cluster.js web/deployments.js web/child.js web/logs.js web/dialogs.js
noinst_LIBRARIES += web/libweb.a
web_libweb_a_SOURCES = web/web_files.h
nodist_web_libweb_a_SOURCES = web/web_files.c
WEB_LIBS = web/libweb.a

CLEANFILES += web/web_files.c
EXTRA_DIST += $(WEB_FILES) web/embed.sh web/.clang-format

web/web_files.c: $(WEB_FILES) web/embed.sh
	$(AM_V_GEN)$(MKDIR_P) web && SOURCES= && for name in $(WEB_FILES); do \
		SOURCES="$$SOURCES $(top_srcdir)/$$name"; done && \
	sh $(top_srcdir)/web/embed.sh $$SOURCES > $@.new && mv $@.new $@
