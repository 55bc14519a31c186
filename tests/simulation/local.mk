# tests/simulation: the whole of brood in one process, on a simulated kernel, network and clocks.
# warden_core.so is a copy of the warden for each node: it keeps its children in static memory.
test_helpers += tests/simulation/simulate tests/simulation/warden_core.so
tests_simulation_warden_core_so_SOURCES = tests/simulation/warden_core.c tests/simulation/warden_kernel.h \
	tests/simulation/warden_syscalls.h \
	agent/helpers/warden/process.c agent/helpers/warden/lease_clock.c agent/helpers/warden/link.c agent/helpers/warden/request_check.c \
	agent/helpers/warden/dispatch.c agent/helpers/warden/start.c agent/helpers/warden/fence.c agent/helpers/warden/freezes.c agent/helpers/warden/stop.c agent/helpers/warden/process_table.c agent/helpers/warden/kernel/notify_bind.c
tests_simulation_warden_core_so_CPPFLAGS = $(AM_CPPFLAGS) -include $(srcdir)/tests/simulation/warden_syscalls.h
tests_simulation_warden_core_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_simulation_warden_core_so_LDFLAGS = $(AM_LDFLAGS) -shared
tests_simulation_simulate_SOURCES = tests/simulation/simulate.c tests/simulation/run.c tests/simulation/run.h \
	tests/simulation/callers.c tests/simulation/callers.h \
	tests/simulation/checks.c tests/simulation/checks.h \
	tests/simulation/coverage.c tests/simulation/coverage.h \
	tests/simulation/faults.c tests/simulation/faults.h \
	tests/simulation/fake_agent_parts.c tests/simulation/fake_link.c tests/simulation/fake_client.c tests/simulation/fake_raft_io.c \
	tests/simulation/fake_store.c tests/simulation/fake_system.c tests/simulation/fake_uv.c tests/simulation/loop.h \
	tests/simulation/fake_witness_socket.c lib/httpd/route_message.c \
	tests/simulation/fake_agent_links.c tests/simulation/fake_agent_links.h \
	tests/simulation/fake_artifact_cache.c \
	tests/simulation/fake_copy_jobs.c tests/simulation/fake_copy_jobs.h \
	tests/simulation/version_checks.c tests/simulation/version_checks.h \
	tests/simulation/file_checks.c tests/simulation/file_checks.h \
	tests/simulation/fake_http_thread.c tests/simulation/fake_http_thread.h http/agents/evictor.c \
	tests/simulation/http.c tests/simulation/http.h \
	tests/simulation/inbox_checks.c tests/simulation/inbox_checks.h \
	tests/simulation/traders.c tests/simulation/traders.h \
	tests/simulation/kernel.c tests/simulation/kernel.h tests/simulation/kernel_internal.h \
	tests/simulation/kernel_messages.c tests/simulation/kernel_tasks.c \
	tests/simulation/key_checks.c tests/simulation/key_checks.h \
	tests/simulation/lease_checks.c tests/simulation/lease_checks.h \
	tests/simulation/network.c tests/simulation/network.h \
	tests/simulation/node.c tests/simulation/node.h \
	tests/simulation/process_behaviour.c tests/simulation/process_behaviour.h \
	tests/simulation/programs.c tests/simulation/programs.h \
	tests/simulation/recovery.c tests/simulation/recovery.h \
	tests/simulation/release_checks.c tests/simulation/release_checks.h \
	tests/simulation/rollout_checks.c tests/simulation/rollout_checks.h \
	tests/simulation/rollouts.c tests/simulation/rollouts.h \
	tests/simulation/raft_disk.c tests/simulation/raft_disk.h tests/simulation/raft_wire.c tests/simulation/raft_wire.h \
	tests/simulation/scenario.c tests/simulation/scenario.h \
	tests/simulation/scheduled_jobs.c tests/simulation/scheduled_jobs.h \
	tests/simulation/server.c tests/simulation/server.h tests/simulation/server_requests.c \
	tests/simulation/state_checks.c tests/simulation/state_checks.h \
	tests/simulation/canary_checks.c tests/simulation/canary_checks.h \
	tests/simulation/workload.c tests/simulation/workload.h \
	tests/simulation/world.c tests/simulation/world.h
tests_simulation_simulate_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=fsm_new -Wl,--wrap=waits_any_uninterruptible \
	-Wl,--wrap=lease_holder_apply_grant -Wl,--wrap=lease_vouched -Wl,--wrap=identity_write_cluster \
	-Wl,--wrap=spec_needs_runner -Wl,--wrap=resolver_prefetch -Wl,--wrap=job_pool_submit
# Shortcuts, for speed. Sanitizers are to see every allocation, every argument of a trace, and all JSON.
if !SANITIZERS
tests_simulation_simulate_SOURCES += tests/simulation/allocator.c tests/simulation/packed_renewals.c
tests_simulation_simulate_LDFLAGS += -Wl,--wrap=trace_note -Wl,--wrap=json_encode_text -Wl,--wrap=json_decode_tolerant
endif
tests_simulation_simulate_LDADD = agent/libagent.a lib/client/libclient.a $(CONTROLPLANE_LIBS) $(CURL_LIBS) $(SECCOMP_LIBS) -ldl
tests_simulation_simulate_DEPENDENCIES = tests/simulation/warden_core.so agent/libagent.a \
	lib/client/libclient.a controlplane/libcontrolplane.a \
	raft_fsm/libraft_fsm.a lib/model/libmodel.a lib/tls/libtls.a lib/base/libbase.a
dist_check_SCRIPTS = tests/simulation/check
TESTS += tests/simulation/check
EXTRA_DIST += tests/simulation/catchers tests/simulation/mutants tests/simulation/scenarios
