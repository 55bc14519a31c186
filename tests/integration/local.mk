# tests/integration: one real program of ours and the test around it.
if HAVE_CHECK
check_PROGRAMS += tests/integration/test_warden
tests_integration_test_warden_SOURCES = tests/integration/test_warden.c \
	tests/integration/test_warden_fence.c tests/integration/test_warden_freeze.c \
	tests/integration/test_warden_limits.c tests/integration/test_warden_loss.c \
	tests/integration/test_warden_notify.c tests/integration/test_warden_output.c tests/integration/test_warden_stop.c \
	tests/integration/test_warden.h tests/integration/warden_rig.c tests/integration/warden_rig.h \
	tests/lib/cases.c tests/lib/cases.h
tests_integration_test_warden_LDADD = $(CHECK_LIBS)
EXTRA_tests_integration_test_warden_DEPENDENCIES = brood-warden tests/integration/brood-warden-bare

# The warden without a heap: it ends when anything asks for memory. Not static, so that libc asks it, too.
EXTRA_PROGRAMS += tests/integration/brood-warden-bare
CLEANFILES += tests/integration/brood-warden-bare
tests_integration_brood_warden_bare_SOURCES = $(WARDEN_SOURCES) tests/integration/no_heap.c

check_PROGRAMS += tests/integration/test_descendants
tests_integration_test_descendants_SOURCES = tests/integration/test_descendants.c agent/helpers/runner/descendants.c
tests_integration_test_descendants_LDADD = $(BASE_LIBS) $(CHECK_LIBS)

# The three pure cores together, with processes and time of the test's own.
check_PROGRAMS += tests/integration/test_supervision
tests_integration_test_supervision_SOURCES = tests/integration/test_restarts.c \
	tests/integration/test_strategies.c tests/integration/test_supervision.h \
	tests/integration/cores_rig.c tests/integration/cores_rig.h \
	tests/unit/raft_fsm/build.c tests/unit/raft_fsm/build.h
tests_integration_test_supervision_LDADD = $(AGENT_LIBS) controlplane/libcontrolplane.a \
	$(RAFT_FSM_LIBS) $(CHECK_LIBS)

PEER_FILES = tests/integration/peer_files.c tests/integration/peer_files.h
PORTS = tests/lib/ports.c tests/lib/ports.h
RAFT_RIG = tests/integration/raft_rig.h tests/integration/raft_rig_member.c tests/integration/raft_rig_cluster.c \
	$(PEER_FILES) $(PORTS)
# Real raft nodes with real files: one, three, and three with strangers at their ports.
check_PROGRAMS += tests/integration/test_raft_node_alone tests/integration/test_raft_node \
	tests/integration/test_raft_node_strangers
tests_integration_test_raft_node_alone_SOURCES = tests/integration/test_raft_node_alone.c $(RAFT_RIG)
tests_integration_test_raft_node_alone_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)
tests_integration_test_raft_node_SOURCES = tests/integration/test_raft_node.c tests/integration/test_raft_node_damage.c $(RAFT_RIG)
tests_integration_test_raft_node_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)
tests_integration_test_raft_node_strangers_SOURCES = tests/integration/test_raft_node_strangers.c $(RAFT_RIG) \
	$(GUARD_REMOVABLE) $(PEER_REMOVABLE) tests/lib/cases.c tests/lib/cases.h
tests_integration_test_raft_node_strangers_CPPFLAGS = -DBROOD_GUARD_REMOVABLE $(AM_CPPFLAGS)
tests_integration_test_raft_node_strangers_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)

# libraft and the guard alone, with real files and a disk that fails.
check_PROGRAMS += tests/integration/test_raft_guard_files
tests_integration_test_raft_guard_files_SOURCES = tests/integration/test_raft_guard_files.c \
	tests/integration/files_rig.c tests/integration/files_rig.h tests/integration/files_rig_faults.c \
	$(PORTS) $(GUARD_REMOVABLE)
tests_integration_test_raft_guard_files_CPPFLAGS = -DBROOD_GUARD_REMOVABLE $(AM_CPPFLAGS)
tests_integration_test_raft_guard_files_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)

# The servers' own connections, and strangers at them.
check_PROGRAMS += tests/integration/test_peer_stream
tests_integration_test_peer_stream_SOURCES = tests/integration/test_peer_stream.c \
	tests/integration/test_peer_stream_renewal.c tests/integration/test_peer_stream_strangers.c \
	tests/integration/test_peer_stream_tls.c \
	tests/integration/peer_rig.c tests/integration/peer_rig.h tests/lib/ports.c tests/lib/ports.h $(PEER_FILES)
tests_integration_test_peer_stream_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/integration/test_fixture
tests_integration_test_fixture_SOURCES = tests/integration/test_fixture.c
tests_integration_test_fixture_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)

# A whole control plane of one server in one process, called by many threads.
check_PROGRAMS += tests/integration/test_controlplane
tests_integration_test_controlplane_SOURCES = tests/integration/test_controlplane.c tests/integration/test_controlplane_ends.c \
	tests/integration/controlplane_rig.c tests/integration/controlplane_rig.h tests/lib/ports.c tests/lib/ports.h \
	tests/unit/raft_fsm/build.c tests/unit/raft_fsm/build.h
tests_integration_test_controlplane_LDADD = $(SERVER_LIBS) $(CHECK_LIBS) -lpthread
endif
