# cli: the commands. What asks a server needs the client alone; server, agent and dev join the rest in the program.
noinst_LIBRARIES += cli/libcli.a
cli_libcli_a_SOURCES = \
	cli/api.c cli/api.h \
	cli/command.c cli/command.h cli/command_list.h \
	cli/context.c cli/context.h \
	cli/dev_unit.c cli/dev_unit.h \
	cli/download_file.c cli/download_file.h \
	cli/exit_code.c cli/exit_code.h \
	cli/foreground.c cli/foreground.h \
	cli/libexec.c cli/libexec.h \
	cli/pages.c cli/pages.h \
	cli/resource.c cli/resource.h \
	cli/rollout_request.c cli/rollout_request.h \
	cli/secret_input.c cli/secret_input.h \
	cli/server_file.c cli/server_file.h \
	cli/standard_streams.c cli/standard_streams.h \
	cli/token_lookup.c cli/token_lookup.h \
	cli/trust.c cli/trust.h \
	cli/commands/api.c \
	cli/commands/apply.c \
	cli/commands/blobs.c \
	cli/commands/children.c \
	cli/commands/cluster.c \
	cli/commands/data.c \
	cli/commands/rollouts.c \
	cli/commands/events.c \
	cli/commands/exec.c \
	cli/commands/export.c \
	cli/commands/copy.c \
	cli/commands/saved_paths.c cli/commands/saved_paths.h \
	cli/commands/files.c \
	cli/commands/restore.c \
	cli/commands/groups.c \
	cli/commands/history.c \
	cli/commands/import.c \
	cli/commands/cluster_settings.c \
	cli/commands/list.c \
	cli/commands/login.c \
	cli/commands/logs.c \
	cli/commands/message.c \
	cli/commands/names.c \
	cli/commands/next.c \
	cli/commands/machines.c cli/commands/machines.h \
	cli/commands/nodes.c \
	cli/commands/notify.c \
	cli/commands/rollback.c \
	cli/commands/run.c \
	cli/commands/runs.c \
	cli/commands/schedules.c \
	cli/commands/secret.c \
	cli/commands/services.c \
	cli/commands/status.c \
	cli/commands/tls.c \
	cli/commands/top.c \
	cli/commands/inboxes.c \
	cli/commands/states.c \
	cli/commands/workers.c cli/commands/workers.h \
	cli/manifest/local_blobs.c cli/manifest/local_blobs.h \
	cli/image/image_cache.c cli/image/image_cache.h \
	cli/image/image_defaults.c cli/image/image_defaults.h \
	cli/image/image_flatten.c cli/image/image_flatten.h \
	cli/image/image_source.c cli/image/image_source.h \
	cli/manifest/manifest_images.c cli/manifest/manifest_images.h \
	cli/manifest/manifest_file.c cli/manifest/manifest_file.h \
	cli/manifest/manifest_set.c cli/manifest/manifest_set.h \
	cli/manifest/manifest_include.c cli/manifest/manifest_include.h \
	cli/manifest/manifest_search.c cli/manifest/manifest_search.h \
	cli/manifest/manifest_source.c cli/manifest/manifest_source.h \
	cli/manifest/source_archive.c cli/manifest/source_archive.h \
	cli/manifest/source_tree.c cli/manifest/source_tree.h \
	cli/manifest/ignore_rules.c cli/manifest/ignore_rules.h \
	cli/manifest/plan_text.c cli/manifest/plan_text.h \
	cli/notify/delivery.c cli/notify/delivery.h \
	cli/notify/notification.c cli/notify/notification.h \
	cli/notify/notifier.c cli/notify/notifier.h \
	cli/options/config_file.c cli/options/config_file.h \
	cli/options/field_options.c cli/options/field_options.h \
	cli/options/options.c cli/options/options.h \
	cli/options/settings_options.c cli/options/settings_options.h \
	cli/options/spec_options.c cli/options/spec_options.h \
	cli/output/columns.c cli/output/columns.h \
	cli/output/field_text.c cli/output/field_text.h \
	cli/output/release_text.c cli/output/release_text.h \
	cli/output/show.c cli/output/show.h \
	cli/output/progress.c cli/output/progress.h \
	cli/output/table.c cli/output/table.h \
	cli/output/terminal_filter.c cli/output/terminal_filter.h \
	cli/output/usage_text.c cli/output/usage_text.h \
	cli/wait/job.c cli/wait/job.h \
	cli/wait/job_output.c cli/wait/job_output.h \
	cli/wait/log_tail.c cli/wait/log_tail.h \
	cli/wait/rollout_log.c cli/wait/rollout_log.h \
	cli/wait/rollout_wait.c cli/wait/rollout_wait.h \
	cli/wait/wait.c cli/wait/wait.h
CLI_LIBS = cli/libcli.a $(CLIENT_LIBS) $(IMPORT_LIBS)

bin_PROGRAMS += brood
brood_SOURCES = cli/main.c \
	cli/command_names.c cli/command_names.h \
	cli/commands/agent.c \
	cli/commands/agent_status.c \
	cli/commands/complete.c \
	cli/commands/dev.c \
	cli/commands/discovery.c \
	cli/commands/init.c \
	cli/commands/join.c \
	cli/commands/leave.c \
	cli/commands/manual.c \
	cli/commands/proxy.c \
	cli/commands/server.c \
	cli/commands/server_main.c cli/commands/server_main.h \
	cli/commands/server_recover.c \
	cli/commands/snapshot.c \
	cli/commands/token.c \
	cli/setup/backup_keys.c cli/setup/backup_keys.h \
	cli/setup/host.c cli/setup/host.h \
	cli/setup/local_address.c cli/setup/local_address.h \
	cli/setup/host_context.c cli/setup/host_context.h \
	cli/options/node_labels.c cli/options/node_labels.h \
	cli/setup/host_probe.c cli/setup/host_probe.h \
	cli/setup/host_restore.c cli/setup/host_restore.h \
	cli/setup/host_retire.c cli/setup/host_retire.h \
	cli/setup/host_wait.c cli/setup/host_wait.h \
	cli/setup/host_erase.c cli/setup/host_erase.h \
	cli/setup/host_start.c cli/setup/host_start.h
brood_LDFLAGS = $(AM_LDFLAGS) $(SANITIZER_LDFLAGS)
brood_LDADD = $(CLI_LIBS) $(DISCOVERY_LIBS) $(PROXY_LIBS) $(HTTP_LIBS) $(SERVER_LIBS) $(AGENT_LIBS) lib/libbrood/libbrood.a

# The program generates its man pages and its completions from the table of commands.
manualdir = $(mandir)/man1
MANUAL = cli/manual
$(MANUAL)/brood.1: brood$(EXEEXT)
	$(AM_V_GEN)rm -rf $(MANUAL) && $(MKDIR_P) $(MANUAL) && ./brood$(EXEEXT) manual $(MANUAL)
CLEANFILES += $(MANUAL)/*.1

bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = cli/completion/brood.bash
zshcompletiondir = $(datadir)/zsh/site-functions
dist_zshcompletion_DATA = cli/completion/_brood
fishcompletiondir = $(datadir)/fish/vendor_completions.d
dist_fishcompletion_DATA = cli/completion/brood.fish

if MANUAL_PAGES
all-local: $(MANUAL)/brood.1
install-manual: $(MANUAL)/brood.1
	$(MKDIR_P) "$(DESTDIR)$(manualdir)" && $(INSTALL_DATA) $(MANUAL)/*.1 "$(DESTDIR)$(manualdir)"
uninstall-manual:
	cd $(MANUAL) && for page in *.1; do rm -f "$(DESTDIR)$(manualdir)/$$page"; done
endif
.PHONY: install-manual uninstall-manual
