# packaging: the files for running brood as systemd services, and the Debian packages.
statedir = $(localstatedir)/lib
# These are below the prefix, because systemd searches both /usr and /usr/local. A distribution may override them.
sysusersdir = $(prefix)/lib/sysusers.d
tmpfilesdir = $(prefix)/lib/tmpfiles.d
broodconfdir = $(sysconfdir)/brood

nodist_systemdsystemunit_DATA = packaging/systemd/brood-server.service packaging/systemd/brood-agent.service
nodist_sysusers_DATA = packaging/sysusers.d/brood.conf
nodist_tmpfiles_DATA = packaging/tmpfiles.d/brood.conf
prometheusdir = $(pkgdatadir)/prometheus
dist_prometheus_DATA = packaging/prometheus/brood.rules.yml
SETTINGS = packaging/server.conf packaging/agent.conf
noinst_DATA += $(SETTINGS)
CLEANFILES += $(nodist_systemdsystemunit_DATA) $(nodist_sysusers_DATA) $(nodist_tmpfiles_DATA) $(SETTINGS)
EXTRA_DIST += packaging/systemd/brood-server.service.in packaging/systemd/brood-agent.service.in \
	packaging/sysusers.d/brood.conf.in packaging/tmpfiles.d/brood.conf.in packaging/server.conf.in packaging/agent.conf.in

# $(call fill_in,BINDIR,SYSCONFDIR,STATEDIR,DOCDIR) TEMPLATE
fill_in = sed -e 's|[@]bindir[@]|$(1)|' -e 's|[@]sysconfdir[@]|$(2)|' -e 's|[@]statedir[@]|$(3)|' -e 's|[@]docdir[@]|$(4)|'
packaging/%: $(srcdir)/packaging/%.in Makefile
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(call fill_in,$(bindir),$(sysconfdir),$(statedir),$(docdir)) $< > $@.new && mv $@.new $@

# Modified configuration files are neither replaced nor removed.
install-settings: $(SETTINGS)
	$(MKDIR_P) "$(DESTDIR)$(broodconfdir)"
	for name in server.conf agent.conf; do test -e "$(DESTDIR)$(broodconfdir)/$$name" || \
		$(INSTALL_DATA) packaging/$$name "$(DESTDIR)$(broodconfdir)" || exit 1; done
uninstall-settings:
	for name in server.conf agent.conf; do ! cmp -s packaging/$$name "$(DESTDIR)$(broodconfdir)/$$name" || \
		rm -f "$(DESTDIR)$(broodconfdir)/$$name"; done
.PHONY: install-settings uninstall-settings

# Debian's packages, built from the tarball in a separate directory. The results are in deb/.
EXTRA_DIST += packaging/debian/brood-agent.needrestart packaging/debian/brood-server.needrestart packaging/debian/brood.install \
	packaging/debian/brood.lintian-overrides packaging/debian/brood.postinst \
	packaging/debian/brood.postrm packaging/debian/brood.prerm packaging/debian/changelog packaging/debian/control packaging/debian/copyright \
	packaging/debian/libbrood-dev.install packaging/debian/libbrood1.install packaging/debian/libbrood1.symbols packaging/debian/rules
deb: dist
	rm -rf deb && $(MKDIR_P) deb && tar -C deb -xf $(distdir).tar.xz
	cd deb/$(distdir) && cp -R packaging/debian debian && chmod -R u+w debian && \
		sed -i 's|[@]VERSION[@]|$(PACKAGE_VERSION)|' debian/changelog && \
		env -u MAKEFLAGS -u MAKELEVEL -u MFLAGS LIBRAFT="$(call libraft_from,../..)" PKG_CONFIG_PATH='$(PKG_CONFIG_PATH)' \
		dpkg-buildpackage -b -us -uc
	rm -rf deb/$(distdir)

# The relocatable binary archive, in archive/. Its layout does not depend on the directories that were given to configure.
OLDEST_GLIBC = 2.36
archive_root = archive/$(distdir)-linux-$(firstword $(subst -, ,$(shell $(CC) -dumpmachine)))
archive_parts = install-dist_pythonprojectDATA install-dist_pythonpackageDATA install-dist_javascriptpackageDATA \
	install-binPROGRAMS install-pkglibexecPROGRAMS install-manual install-nobase_docDATA install-libraft_noticeDATA \
	install-dist_bashcompletionDATA install-dist_zshcompletionDATA install-dist_fishcompletionDATA install-dist_prometheusDATA
archive_system = $(archive_root)/share/brood/system
fill_in_for_opt = $(call fill_in,/opt/brood/bin,/etc,/var/lib,/opt/brood/share/doc/brood)
EXTRA_DIST += packaging/archive
archive: $(BUILT_SOURCES)
	$(MAKE) $(AM_MAKEFLAGS) $(bin_PROGRAMS) $(pkglibexec_PROGRAMS)
	rm -rf archive && $(MKDIR_P) $(archive_system)
	$(MAKE) $(AM_MAKEFLAGS) --silent $(archive_parts) DESTDIR=$(archive_root) bindir=/bin libexecdir=/libexec datadir=/share \
		mandir=/share/man docdir=/share/doc/brood >/dev/null
	for file in $(nodist_systemdsystemunit_DATA) $(SETTINGS); do \
		$(fill_in_for_opt) $(srcdir)/$$file.in >$(archive_system)/$${file##*/} || exit 1; done
	for kind in sysusers tmpfiles; do \
		$(fill_in_for_opt) $(srcdir)/packaging/$$kind.d/brood.conf.in >$(archive_system)/$$kind.conf || exit 1; done
	$(srcdir)/packaging/archive $(archive_root) $(OLDEST_GLIBC)

clean-local:
	rm -rf deb archive
.PHONY: deb archive
