# cli: the commands. What asks a server needs the client alone; server, agent and dev join the rest in the program.
noinst_LIBRARIES += cli/libcli.a
cli_libcli_a_SOURCES = \
	cli/api.c cli/api.h \
	cli/commands/api.c \
	cli/commands/apply.c \
	cli/commands/children.c \
	cli/commands/cluster.c \
	cli/command.c cli/command.h \
	cli/config_file.c cli/config_file.h \
	cli/dev_unit.c cli/dev_unit.h \
	cli/commands/nodes.c \
	cli/commands/supervisors.c \
	cli/commands/events.c \
	cli/exit_code.c cli/exit_code.h \
	cli/commands/export.c \
	cli/commands/groups.c \
	cli/human.c cli/human.h \
	cli/job.c cli/job.h \
	cli/commands/list.c \
	cli/log_follower.c cli/log_follower.h \
	cli/commands/logs.c \
	cli/manifest_file.c cli/manifest_file.h \
	cli/commands/message.c \
	cli/commands/names.c \
	cli/pages.c cli/pages.h \
	cli/commands/rebalance.c \
	cli/commands/run.c \
	cli/show.c cli/show.h \
	cli/spec_options.c cli/spec_options.h \
	cli/status.c cli/status.h \
	cli/commands/status.c \
	cli/table.c cli/table.h \
	cli/wait.c cli/wait.h \
	cli/yaml.c cli/yaml.h
CLI_LIBS = cli/libcli.a $(CLIENT_LIBS) $(MODEL_LIBS) $(YAML_LIBS)

bin_PROGRAMS += brood
brood_SOURCES = cli/main.c \
	cli/commands/agent.c \
	cli/commands/complete.c \
	cli/commands/dev.c \
	cli/commands/manual.c \
	cli/server_check_command.c \
	cli/server_command.c \
	cli/server_recover_command.c \
	cli/commands/snapshot.c \
	cli/commands/snapshot_restore.c
brood_LDADD = $(CLI_LIBS) $(SERVER_LIBS) $(AGENT_LIBS) libbrood/libbrood.a

# The program says itself what its man pages have, and what a shell may complete.
manualdir = $(mandir)/man1
MANUAL = cli/manual
all-local: $(MANUAL)/brood.1
$(MANUAL)/brood.1: brood$(EXEEXT)
	$(AM_V_GEN)rm -rf $(MANUAL) && $(MKDIR_P) $(MANUAL) && ./brood$(EXEEXT) manual $(MANUAL)
CLEANFILES += $(MANUAL)/*.1

bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = cli/completion/brood.bash
zshcompletiondir = $(datadir)/zsh/site-functions
dist_zshcompletion_DATA = cli/completion/_brood
fishcompletiondir = $(datadir)/fish/vendor_completions.d
dist_fishcompletion_DATA = cli/completion/brood.fish

install-manual: $(MANUAL)/brood.1
	$(MKDIR_P) "$(DESTDIR)$(manualdir)" && $(INSTALL_DATA) $(MANUAL)/*.1 "$(DESTDIR)$(manualdir)"
uninstall-manual:
	cd $(MANUAL) && for page in *.1; do rm -f "$(DESTDIR)$(manualdir)/$$page"; done
.PHONY: install-manual uninstall-manual
