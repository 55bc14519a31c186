# cli: the commands. What asks a server needs the client alone; server, agent and dev join the rest in the program.
noinst_LIBRARIES += cli/libcli.a
cli_libcli_a_SOURCES = \
	cli/api.c cli/api.h \
	cli/api_command.c \
	cli/apply_command.c \
	cli/children_command.c \
	cli/cluster_command.c \
	cli/command.c cli/command.h \
	cli/config_file.c cli/config_file.h \
	cli/dev_unit.c cli/dev_unit.h \
	cli/drain_command.c \
	cli/earlier_logs.c cli/earlier_logs.h \
	cli/events_command.c \
	cli/exit_code.c cli/exit_code.h \
	cli/export_command.c \
	cli/groups_command.c \
	cli/human.c cli/human.h \
	cli/job.c cli/job.h \
	cli/list_command.c \
	cli/log_follower.c cli/log_follower.h \
	cli/logs_command.c \
	cli/manifest_file.c cli/manifest_file.h \
	cli/members.c cli/members.h \
	cli/message_command.c \
	cli/names_command.c \
	cli/pages.c cli/pages.h \
	cli/rebalance_command.c \
	cli/run_command.c \
	cli/show.c cli/show.h \
	cli/spec_options.c cli/spec_options.h \
	cli/status.c cli/status.h \
	cli/status_command.c \
	cli/table.c cli/table.h \
	cli/wait.c cli/wait.h \
	cli/yaml.c cli/yaml.h \
	cli/yaml_write.c cli/yaml_write.h
CLI_LIBS = cli/libcli.a $(CLIENT_LIBS) $(MODEL_LIBS) $(YAML_LIBS)

bin_PROGRAMS += brood
brood_SOURCES = cli/main.c \
	cli/agent_command.c \
	cli/complete_command.c \
	cli/dev_command.c \
	cli/manual_command.c \
	cli/server_check_command.c \
	cli/server_command.c \
	cli/server_recover_command.c \
	cli/snapshot_command.c \
	cli/snapshot_restore_command.c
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
