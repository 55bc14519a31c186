# examples: specs to try, and programs that communicate with brood
examplesdir = $(pkgdatadir)/examples
dist_examples_DATA = examples/examples.json examples/web.json examples/exiting-worker.json \
	examples/crash-looper.json examples/rest-for-one.json examples/stubborn.json examples/floating-ip.yaml \
	examples/notify-chat.yaml examples/notify-mail.yaml \
	examples/counter.py examples/counter.js examples/timer.py examples/bank.py examples/bank.js \
	examples/notes.py examples/notes.js examples/test_bank.py examples/bank.test.js \
	examples/hello.c examples/hello.py examples/hello.sh examples/hello.js
recipesdir = $(examplesdir)/daemons
dist_recipes_DATA = examples/daemons/gunicorn.yaml examples/daemons/haproxy.yaml examples/daemons/mariadb.yaml \
	examples/daemons/mosquitto.yaml examples/daemons/nginx.yaml examples/daemons/node.yaml \
	examples/daemons/php-fpm.yaml examples/daemons/postgresql.yaml examples/daemons/prometheus.yaml \
	examples/daemons/python.yaml examples/daemons/rabbitmq.yaml examples/daemons/redis.yaml \
	examples/daemons/tomcat.yaml examples/daemons/server.js examples/daemons/server.py
stacksdir = $(examplesdir)/recipes
dist_stacks_DATA = examples/recipes/database.yaml examples/recipes/dns.yaml examples/recipes/etcd.yaml \
	examples/recipes/front.yaml examples/recipes/proxy.Caddyfile examples/recipes/proxy-login.cfg \
	examples/recipes/code-server.yaml examples/recipes/gitea.yaml examples/recipes/jupyterlab.yaml \
	examples/recipes/puma.yaml examples/recipes/sidekiq.yaml examples/recipes/uvicorn.yaml \
	examples/recipes/guestbook.py examples/recipes/new-login.sh examples/recipes/web-stack.yaml
nodist_examples_DATA = examples/installed/hello.json examples/installed/hello-node.json
EXTRA_DIST += examples/hello.json.in examples/hello-node.json.in

examplescidir = $(examplesdir)/ci
dist_examplesci_DATA = examples/ci/github-actions.yml examples/ci/gitlab-ci.yml
dist_examplesci_SCRIPTS = examples/ci/install-brood.sh examples/ci/package.sh examples/ci/release-with-curl.sh examples/ci/shop.py
examplesdeploydir = $(examplescidir)/deploy
dist_examplesdeploy_DATA = examples/ci/deploy/shop.yaml

examplesexecdir = $(pkglibexecdir)/examples
examplesexec_PROGRAMS = examples/hello
examples_hello_SOURCES = examples/hello.c
examples_hello_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/lib/libbrood
examples_hello_LDADD = $(LIBBROOD_LIBS)

# The specs contain the programs' paths: those in examples/ refer to the build, those in examples/installed to the installation.
BUILT_EXAMPLES = examples/hello.json examples/hello-node.json
INSTALLED_EXAMPLES = examples/installed/hello.json examples/installed/hello-node.json
noinst_DATA = $(BUILT_EXAMPLES)
CLEANFILES += $(BUILT_EXAMPLES) $(INSTALLED_EXAMPLES)

$(BUILT_EXAMPLES): examples/%.json: $(top_srcdir)/examples/%.json.in Makefile
	$(AM_V_GEN)$(MKDIR_P) examples && sed -e 's|@programs@|$(abs_top_builddir)/examples|' \
		-e 's|@scripts@|$(abs_top_srcdir)/examples|' $< > $@.new && mv $@.new $@
$(INSTALLED_EXAMPLES): examples/installed/%.json: $(top_srcdir)/examples/%.json.in Makefile
	$(AM_V_GEN)$(MKDIR_P) examples/installed && sed -e 's|@programs@|$(examplesexecdir)|' \
		-e 's|@scripts@|$(examplesdir)|' $< > $@.new && mv $@.new $@
