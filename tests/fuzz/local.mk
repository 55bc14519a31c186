# tests/fuzz: hostile bytes for every decoder. fuzz_main.c drives a target for some thousand inputs, the same ones each time; with
# clang, `-fsanitize=fuzzer` in its place searches on by itself.
FUZZ_DRIVER = tests/fuzz/fuzz_main.c tests/fuzz/fuzz.h
EXTRA_DIST += tests/fuzz/corpus

check_PROGRAMS += tests/fuzz/fuzz_json
tests_fuzz_fuzz_json_SOURCES = tests/fuzz/fuzz_json.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_json_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_CORPUS=\"json\"
tests_fuzz_fuzz_json_LDADD = $(MODEL_LIBS)
tests_fuzz_fuzz_json_DEPENDENCIES = lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_manifest
tests_fuzz_fuzz_manifest_SOURCES = tests/fuzz/fuzz_manifest.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_manifest_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_CORPUS=\"manifest\" -DFUZZ_ITERATIONS=5000
tests_fuzz_fuzz_manifest_LDADD = $(MODEL_LIBS)
tests_fuzz_fuzz_manifest_DEPENDENCIES = lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_token
tests_fuzz_fuzz_token_SOURCES = tests/fuzz/fuzz_token.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_token_LDADD = $(MODEL_LIBS)
tests_fuzz_fuzz_token_DEPENDENCIES = lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_join
tests_fuzz_fuzz_join_SOURCES = tests/fuzz/fuzz_join.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_join_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=10000
tests_fuzz_fuzz_join_LDADD = $(TLS_LIBS) $(MODEL_LIBS)
tests_fuzz_fuzz_join_DEPENDENCIES = lib/tls/libtls.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_peer
tests_fuzz_fuzz_peer_SOURCES = tests/fuzz/fuzz_peer.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_peer_LDADD = controlplane/libcontrolplane.a $(MODEL_LIBS)
tests_fuzz_fuzz_peer_DEPENDENCIES = controlplane/libcontrolplane.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_variables
tests_fuzz_fuzz_variables_SOURCES = tests/fuzz/fuzz_variables.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_variables_LDADD = $(MODEL_LIBS)
tests_fuzz_fuzz_variables_DEPENDENCIES = lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_cron
tests_fuzz_fuzz_cron_SOURCES = tests/fuzz/fuzz_cron.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_cron_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_cron_LDADD = $(MODEL_LIBS)
tests_fuzz_fuzz_cron_DEPENDENCIES = lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_discovery
tests_fuzz_fuzz_discovery_SOURCES = tests/fuzz/fuzz_discovery.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_discovery_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_discovery_LDADD = $(DISCOVERY_LIBS)
tests_fuzz_fuzz_discovery_DEPENDENCIES = discovery/libdiscovery.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_sender
tests_fuzz_fuzz_sender_SOURCES = tests/fuzz/fuzz_sender.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_sender_LDADD = $(TLS_LIBS)

FUZZ_STATE = tests/fuzz/fuzz_state.c tests/fuzz/fuzz_state.h tests/unit/raft_fsm/build.c
# These two make their seeds with the builders of the state machine's unit tests.
if HAVE_CHECK
check_PROGRAMS += tests/fuzz/fuzz_log tests/fuzz/fuzz_snapshot
tests_fuzz_fuzz_log_SOURCES = tests/fuzz/fuzz_log.c $(FUZZ_STATE) $(FUZZ_DRIVER)
tests_fuzz_fuzz_log_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_log_LDADD = $(RAFT_FSM_LIBS) $(CHECK_LIBS)
tests_fuzz_fuzz_log_DEPENDENCIES = raft_fsm/libraft_fsm.a lib/model/libmodel.a
tests_fuzz_fuzz_snapshot_SOURCES = tests/fuzz/fuzz_snapshot.c $(FUZZ_STATE) $(FUZZ_DRIVER)
tests_fuzz_fuzz_snapshot_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_snapshot_LDADD = $(RAFT_FSM_LIBS) $(CHECK_LIBS)
tests_fuzz_fuzz_snapshot_DEPENDENCIES = raft_fsm/libraft_fsm.a lib/model/libmodel.a
endif

# The warden's own files but for those that ask the kernel for processes and cgroups.
check_PROGRAMS += tests/fuzz/fuzz_warden
tests_fuzz_fuzz_warden_SOURCES = tests/fuzz/fuzz_warden.c $(FUZZ_DRIVER) \
	agent/helpers/warden/process.c agent/helpers/warden/lease_clock.c agent/helpers/warden/link.c agent/helpers/warden/loop.c agent/helpers/warden/dispatch.c \
	agent/helpers/warden/request_check.c agent/helpers/warden/start.c lib/base/log/trace.c agent/helpers/warden/fence.c agent/helpers/warden/freezes.c agent/helpers/warden/stop.c agent/helpers/warden/process_table.c agent/helpers/warden/kernel/notify_bind.c lib/libbrood/notify.c
tests_fuzz_fuzz_warden_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_warden_LDADD = $(GLIB_LIBS)

check_PROGRAMS += tests/fuzz/fuzz_channel
tests_fuzz_fuzz_channel_SOURCES = tests/fuzz/fuzz_channel.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_channel_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_channel_LDADD = agent/libagent.a $(MODEL_LIBS) $(UV_LIBS)
tests_fuzz_fuzz_channel_DEPENDENCIES = agent/libagent.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_batch
tests_fuzz_fuzz_batch_SOURCES = tests/fuzz/fuzz_batch.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_batch_LDADD = http/libhttp.a $(BASE_LIBS)
tests_fuzz_fuzz_batch_DEPENDENCIES = http/libhttp.a lib/base/libbase.a

check_PROGRAMS += tests/fuzz/fuzz_object
tests_fuzz_fuzz_object_SOURCES = tests/fuzz/fuzz_object.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_object_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=10000
tests_fuzz_fuzz_object_LDADD = $(OBJECTS_LIBS)
tests_fuzz_fuzz_object_DEPENDENCIES = controlplane/objects/libobjects.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_link
tests_fuzz_fuzz_link_SOURCES = tests/fuzz/fuzz_link.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_link_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_link_LDADD = $(HTTPD_LIBS)
tests_fuzz_fuzz_link_DEPENDENCIES = lib/httpd/libhttpd.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_exec
tests_fuzz_fuzz_exec_SOURCES = tests/fuzz/fuzz_exec.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_exec_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=10000
tests_fuzz_fuzz_exec_LDADD = $(HTTPD_LIBS)
tests_fuzz_fuzz_exec_DEPENDENCIES = lib/httpd/libhttpd.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_witness
tests_fuzz_fuzz_witness_SOURCES = tests/fuzz/fuzz_witness.c tests/lib/lease_parameters.c tests/lib/lease_parameters.h $(FUZZ_DRIVER)
tests_fuzz_fuzz_witness_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_witness_LDADD = $(AGENT_LIBS)
tests_fuzz_fuzz_witness_DEPENDENCIES = agent/libagent.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_packet
tests_fuzz_fuzz_packet_SOURCES = tests/fuzz/fuzz_packet.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_packet_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_packet_LDADD = $(AGENT_LIBS)
tests_fuzz_fuzz_packet_DEPENDENCIES = agent/libagent.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_import
tests_fuzz_fuzz_import_SOURCES = tests/fuzz/fuzz_import.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_import_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=3000
tests_fuzz_fuzz_import_LDADD = $(IMPORT_LIBS)
tests_fuzz_fuzz_import_DEPENDENCIES = cli/import/libimport.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_proxy
tests_fuzz_fuzz_proxy_SOURCES = tests/fuzz/fuzz_proxy.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_proxy_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_proxy_LDADD = $(PROXY_LIBS)
tests_fuzz_fuzz_proxy_DEPENDENCIES = proxy/libproxy.a lib/httpd/libhttpd.a lib/model/libmodel.a lib/base/libbase.a

check_PROGRAMS += tests/fuzz/fuzz_image
tests_fuzz_fuzz_image_SOURCES = tests/fuzz/fuzz_image.c $(FUZZ_DRIVER) \
	agent/helpers/unpack/decide/image_index.c agent/helpers/unpack/decide/image_tree.c cli/image/image_defaults.c
tests_fuzz_fuzz_image_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_image_LDADD = lib/pack/libpack.a $(MODEL_LIBS)
tests_fuzz_fuzz_image_DEPENDENCIES = lib/pack/libpack.a lib/model/libmodel.a

check_PROGRAMS += tests/fuzz/fuzz_files
tests_fuzz_fuzz_files_SOURCES = tests/fuzz/fuzz_files.c $(FUZZ_DRIVER)
tests_fuzz_fuzz_files_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZ_ITERATIONS=20000
tests_fuzz_fuzz_files_LDADD = agent/libagent.a lib/pack/libpack.a $(MODEL_LIBS) $(XXHASH_LIBS)
tests_fuzz_fuzz_files_DEPENDENCIES = agent/libagent.a lib/model/libmodel.a
