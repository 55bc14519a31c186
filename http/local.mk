# http: the REST API; docs/internals/architecture.md describes its directories.
noinst_LIBRARIES += http/libhttp.a
http_libhttp_a_SOURCES = \
	http/http_server.c http/http_server.h \
	http/http_thread.c http/http_thread.h \
	http/routes.c http/routes.h \
	http/agents/agent_calls.c http/agents/agent_calls.h \
	http/agents/agent_facts.c http/agents/agent_facts.h \
	http/agents/agent_links.c http/agents/agent_links.h \
	http/agents/call_retry.c http/agents/call_retry.h \
	http/agents/evictor.c http/agents/evictor.h \
	http/api/agents.c \
	http/api/applications.c \
	http/api/authority.c http/api/authority.h \
	http/api/blobs.c \
	http/api/certificates.c \
	http/api/children.c http/api/children.h \
	http/api/cluster.c \
	http/api/cluster_era.c \
	http/api/cluster_leases.c http/api/cluster_leases.h \
	http/api/dashboard.c \
	http/api/data.c \
	http/api/erasure.c http/api/erasure.h \
	http/api/events.c \
	http/api/exec.c \
	http/api/exec_relay.c http/api/exec_relay.h \
	http/api/export.c \
	http/api/exposed.c \
	http/api/restores.c \
	http/api/files_store.c http/api/files_store.h \
	http/api/forwarded.c \
	http/api/groups.c \
	http/api/handlers.h \
	http/api/health.c \
	http/api/join.c \
	http/api/keys.c \
	http/api/log_places.c http/api/log_places.h \
	http/api/log_source.c http/api/log_source.h \
	http/api/logs.c \
	http/api/machines.c \
	http/api/manifests.c \
	http/api/messages.c http/api/messages.h \
	http/api/metrics.c \
	http/api/name_filter.c http/api/name_filter.h \
	http/api/names.c \
	http/api/nodes.c \
	http/api/problems.c http/api/problems.h \
	http/api/rollback.c \
	http/api/rollout_view.c http/api/rollout_view.h \
	http/api/rollouts.c \
	http/api/runs.c \
	http/api/search.c \
	http/api/secrets.c \
	http/api/server_removal.c http/api/server_removal.h \
	http/api/servers.c http/api/servers.h \
	http/api/services.c \
	http/api/session.c \
	http/api/snapshot.c \
	http/api/inboxes.c \
	http/api/states.c \
	http/api/targets.c \
	http/api/tokens.c \
	http/api/traffic.c \
	http/api/traffic_history.c http/api/traffic_history.h \
	http/api/usage.c \
	http/api/waiting.c http/api/waiting.h \
	http/api/workers.c \
	http/api/workloads.c \
	http/api/objects/agent_objects.c \
	http/api/objects/archive_transfer.c http/api/objects/archive_transfer.h \
	http/api/objects/blob_push.c \
	http/api/objects/file_upload.c http/api/objects/file_upload.h \
	http/api/objects/files_download.c \
	http/api/objects/files_replace.c \
	http/api/objects/keys_copy.c http/api/objects/keys_copy.h \
	http/api/objects/object_probe.c http/api/objects/object_probe.h \
	http/api/objects/object_transfer.c http/api/objects/object_transfer.h \
	http/auth/audit.c http/auth/audit.h \
	http/auth/auth.c http/auth/auth.h \
	http/auth/foreign_agents.c http/auth/foreign_agents.h \
	http/auth/sender.c http/auth/sender.h \
	http/core/admission.c http/core/admission.h \
	http/core/batch_format.c http/core/batch_format.h \
	http/core/http_options.h \
	http/core/overloads.c http/core/overloads.h \
	http/core/refusal_counts.c http/core/refusal_counts.h \
	http/core/render.c http/core/render.h \
	http/core/request.c http/core/request.h \
	http/core/request_counts.c http/core/request_counts.h \
	http/core/request_input.c http/core/request_input.h \
	http/core/request_share.c http/core/request_share.h \
	http/core/request_wait.c http/core/request_wait.h \
	http/core/response.c http/core/response.h \
	http/core/routing.c http/core/routing.h \
	http/core/sharing.c http/core/sharing.h \
	http/core/slices.c http/core/slices.h \
	http/core/target.c http/core/target.h \
	http/core/thread_state.c http/core/thread_state.h \
	http/forward/batch_sender.c http/forward/batch_sender.h \
	http/forward/forward.c http/forward/forward.h \
	http/handling/list.c http/handling/list.h \
	http/handling/reading.c http/handling/reading.h \
	http/handling/request_flow.c http/handling/request_flow.h \
	http/handling/request_write.c http/handling/request_write.h \
	http/handling/transfer.c http/handling/transfer.h \
	http/handling/transfer_body.c http/handling/transfer_body.h \
	http/handling/wait_parameters.c http/handling/wait_parameters.h
HTTP_LIBS = http/libhttp.a $(WEB_LIBS) $(HTTPD_LIBS) controlplane/objects/libobjects.a lib/pack/libpack.a $(CONTROLPLANE_LIBS) $(CLIENT_LIBS)
