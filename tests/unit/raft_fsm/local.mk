# The state machine: families of commands, snapshots, and random sequences that must keep its invariants.
if HAVE_CHECK
check_PROGRAMS += tests/unit/raft_fsm/test_raft_fsm
tests_unit_raft_fsm_test_raft_fsm_SOURCES = \
	tests/lib/lease_parameters.c tests/lib/lease_parameters.h \
	tests/unit/raft_fsm/build.c \
	tests/unit/raft_fsm/build.h \
	tests/unit/raft_fsm/test_applications.c \
	tests/unit/raft_fsm/test_apply.c \
	tests/unit/raft_fsm/test_artifacts.c \
	tests/unit/raft_fsm/test_child_map.c \
	tests/unit/raft_fsm/test_children.c \
	tests/unit/raft_fsm/test_cluster.c \
	tests/unit/raft_fsm/test_copy_state.c \
	tests/unit/raft_fsm/test_defects.c \
	tests/unit/raft_fsm/era_rig.c tests/unit/raft_fsm/era_rig.h \
	tests/unit/raft_fsm/test_era.c \
	tests/unit/raft_fsm/test_adoption.c \
	tests/unit/raft_fsm/test_failing_workers.c \
	tests/unit/raft_fsm/test_key_batches.c \
	tests/unit/raft_fsm/test_file_adoption.c \
	tests/unit/raft_fsm/test_files.c \
	tests/unit/raft_fsm/test_handoff.c \
	tests/unit/raft_fsm/test_inboxes.c \
	tests/unit/raft_fsm/test_keys.c \
	tests/unit/raft_fsm/test_lease_settings.c \
	tests/unit/raft_fsm/test_lent_places.c \
	tests/unit/raft_fsm/test_main.c \
	tests/unit/raft_fsm/test_manifest.c \
	tests/unit/raft_fsm/test_names.c \
	tests/unit/raft_fsm/test_node_returns.c \
	tests/unit/raft_fsm/test_nodes.c \
	tests/unit/raft_fsm/test_overlap.c \
	tests/unit/raft_fsm/test_properties.c \
	tests/unit/raft_fsm/test_retention.c \
	tests/unit/raft_fsm/rollout_rig.c tests/unit/raft_fsm/rollout_rig.h \
	tests/unit/raft_fsm/test_release_rules.c \
	tests/unit/raft_fsm/test_releases.c \
	tests/unit/raft_fsm/test_rollback.c \
	tests/unit/raft_fsm/test_rollout.c \
	tests/unit/raft_fsm/test_runs.c \
	tests/unit/raft_fsm/test_sealed_secrets.c \
	tests/unit/raft_fsm/test_secrets.c \
	tests/unit/raft_fsm/service_rig.c tests/unit/raft_fsm/service_rig.h \
	tests/unit/raft_fsm/test_service_revisions.c \
	tests/unit/raft_fsm/test_whole_releases.c \
	tests/unit/raft_fsm/test_workloads.c \
	tests/unit/raft_fsm/test_workers.c \
	tests/unit/raft_fsm/test_services.c \
	tests/unit/raft_fsm/test_serving.c \
	tests/unit/raft_fsm/test_sibling_restart.c \
	tests/unit/raft_fsm/test_snapshot.c \
	tests/unit/raft_fsm/state_values.c tests/unit/raft_fsm/state_values.h \
	tests/unit/raft_fsm/test_snapshot_fields.c \
	tests/unit/raft_fsm/test_snapshot_file.c \
	tests/unit/raft_fsm/test_spec_change.c \
	tests/unit/raft_fsm/test_start_elsewhere.c \
	tests/unit/raft_fsm/test_stop_plan.c \
	tests/unit/raft_fsm/test_supervisors.c \
	tests/unit/raft_fsm/test_join.c \
	tests/unit/raft_fsm/test_surge.c \
	tests/unit/raft_fsm/test_tokens.c \
	tests/unit/raft_fsm/test_members.c \
	tests/unit/raft_fsm/test_canaries.c \
	tests/unit/raft_fsm/test_wording.c
tests_unit_raft_fsm_test_raft_fsm_LDADD = $(RAFT_FSM_LIBS) $(CHECK_LIBS) -lpthread
tests_unit_raft_fsm_test_raft_fsm_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=rollout_advance

tests/unit/raft_fsm/state_values.$(OBJEXT): tests/unit/raft_fsm/state_fields.inc
tests/unit/raft_fsm/state_fields.inc: tests/unit/raft_fsm/state_fields.py \
		$(wildcard $(srcdir)/raft_fsm/store/*.[ch] $(srcdir)/lib/model/stored_state.[ch]) \
		lib/model/inbox.h lib/model/saved_files.h
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(PYTHON) -B $< $(srcdir) >$@.new && mv $@.new $@
endif
EXTRA_DIST += tests/unit/raft_fsm/state_fields.py
CLEANFILES += tests/unit/raft_fsm/state_fields.inc
