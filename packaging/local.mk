# packaging: what a machine needs to run brood as services, and Debian's packages of it.
statedir = $(localstatedir)/lib
# Below the prefix, where systemd looks in /usr and in /usr/local. A distribution may name another place.
systemdunitdir = $(prefix)/lib/systemd/system
sysusersdir = $(prefix)/lib/sysusers.d
tmpfilesdir = $(prefix)/lib/tmpfiles.d
broodconfdir = $(sysconfdir)/brood

nodist_systemdunit_DATA = packaging/systemd/brood-server.service packaging/systemd/brood-agent.service
nodist_sysusers_DATA = packaging/sysusers.d/brood.conf
nodist_tmpfiles_DATA = packaging/tmpfiles.d/brood.conf
prometheusdir = $(pkgdatadir)/prometheus
dist_prometheus_DATA = packaging/prometheus/brood.rules.yml
SETTINGS = packaging/server.conf packaging/agent.conf
noinst_DATA += $(SETTINGS)
CLEANFILES += $(nodist_systemdunit_DATA) $(nodist_sysusers_DATA) $(nodist_tmpfiles_DATA) $(SETTINGS)
EXTRA_DIST += packaging/systemd/brood-server.service.in packaging/systemd/brood-agent.service.in \
	packaging/sysusers.d/brood.conf.in packaging/tmpfiles.d/brood.conf.in packaging/server.conf.in packaging/agent.conf.in

packaging/%: $(srcdir)/packaging/%.in Makefile
	$(AM_V_GEN)$(MKDIR_P) $(@D) && sed -e 's|[@]bindir[@]|$(bindir)|' -e 's|[@]sysconfdir[@]|$(sysconfdir)|' \
		-e 's|[@]statedir[@]|$(statedir)|' -e 's|[@]docdir[@]|$(docdir)|' $< > $@.new && mv $@.new $@

# Settings that somebody has changed are neither replaced nor removed.
install-settings: $(SETTINGS)
	$(MKDIR_P) "$(DESTDIR)$(broodconfdir)"
	for name in server.conf agent.conf; do test -e "$(DESTDIR)$(broodconfdir)/$$name" || \
		$(INSTALL_DATA) packaging/$$name "$(DESTDIR)$(broodconfdir)" || exit 1; done
uninstall-settings:
	for name in server.conf agent.conf; do ! cmp -s packaging/$$name "$(DESTDIR)$(broodconfdir)/$$name" || \
		rm -f "$(DESTDIR)$(broodconfdir)/$$name"; done
.PHONY: install-settings uninstall-settings

# Debian's packages, built from the tarball in a folder of their own; they end up in deb/.
EXTRA_DIST += packaging/debian/brood-agent.needrestart packaging/debian/brood-server.needrestart packaging/debian/brood.install \
	packaging/debian/brood.lintian-overrides packaging/debian/brood.postinst \
	packaging/debian/brood.postrm packaging/debian/brood.prerm packaging/debian/changelog packaging/debian/control packaging/debian/copyright \
	packaging/debian/libbrood-dev.install packaging/debian/libbrood1.install packaging/debian/libbrood1.symbols packaging/debian/rules
deb: dist
	rm -rf deb && $(MKDIR_P) deb && tar -C deb -xf $(distdir).tar.xz
	cd deb/$(distdir) && cp -R packaging/debian debian && chmod -R u+w debian && \
		sed -i 's|[@]VERSION[@]|$(PACKAGE_VERSION)|' debian/changelog && \
		env -u MAKEFLAGS -u MAKELEVEL -u MFLAGS LIBRAFT="$(if $(filter /%,$(LIBRAFT_PREFIX)),,../../)$(LIBRAFT_PREFIX)" dpkg-buildpackage -b -us -uc
	rm -rf deb/$(distdir)
clean-local:
	rm -rf deb
.PHONY: deb
