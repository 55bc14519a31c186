# web: the dashboard and the API's description, compiled into the program as a table of files.
WEB_FILES = web/index.html web/style.css web/favicon.svg web/app.js web/access.js web/api.js web/tabs.js web/store.js web/problems.js web/format.js \
	web/finder.js web/cluster.js web/rollouts.js web/child.js web/runs.js web/services.js web/logs.js web/dialogs.js \
	web/page.js web/events.js web/jobs.js web/node.js web/usage.js web/applications.js web/releases.js \
	web/browser.js web/editor.js web/files.js web/keys.js web/overload.js web/plan.js web/searches.js web/workload.js \
	web/squares.js web/traffic.js web/vendor/uPlot.esm.js web/vendor/uPlot.min.css
noinst_LIBRARIES += web/libweb.a
web_libweb_a_SOURCES = web/web_files.c web/web_files.h
nodist_web_libweb_a_SOURCES = web/table.c
WEB_LIBS = web/libweb.a

CLEANFILES += web/table.c web/openapi.json
EXTRA_DIST += $(WEB_FILES) web/embed.sh web/.clang-format

web/openapi.json: $(apigen_inputs) docs/openapi.yaml
	$(AM_V_GEN)$(MKDIR_P) web && $(apigen) openapi-json $(descriptor_set) > $@.new && mv $@.new $@
web/table.c: web/embed.sh $(WEB_FILES) web/openapi.json
	$(AM_V_GEN)sh $^ > $@.new && mv $@.new $@
