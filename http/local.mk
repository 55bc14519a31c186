# http: the REST API; api/ has one file for each resource.
noinst_LIBRARIES += http/libhttp.a
http_libhttp_a_SOURCES = \
	http/agent_facts.c http/agent_facts.h \
	http/agent_links.c http/agent_links.h \
	http/batch_format.c http/batch_format.h \
	http/batch_sender.c http/batch_sender.h \
	http/call_retry.c http/call_retry.h \
	http/evictor.c http/evictor.h \
	http/exec_relay.c http/exec_relay.h \
	http/forward.c http/forward.h \
	http/http_server.c http/http_server.h \
	http/http_thread.c http/http_thread.h \
	http/metrics.c http/metrics.h \
	http/list.c http/list.h \
	http/reading.c http/reading.h \
	http/admission.c http/admission.h http/overloads.c http/overloads.h \
	http/sharing.c http/sharing.h \
	http/slices.c http/slices.h \
	http/refusal_counts.c http/refusal_counts.h \
	http/render.c http/render.h \
	http/request.c http/request.h \
	http/request_input.c http/request_input.h \
	http/request_wait.c http/request_wait.h \
	http/request_write.c http/request_write.h \
	http/response.c http/response.h \
	http/route_advice.c http/route_advice.h \
	http/routes.c http/routes.h \
	http/target.c http/target.h \
	http/traffic_history.c http/traffic_history.h \
	http/waiting.c http/waiting.h \
	http/api/name_filter.c http/api/name_filter.h \
	http/api/agents.c \
	http/api/applications.c \
	http/api/authority.c http/api/authority.h \
	http/api/blobs.c \
	http/api/certificates.c \
	http/api/children.c http/api/children.h \
	http/api/cluster.c http/api/cluster.h \
	http/api/cluster_era.c \
	http/api/cluster_leases.c http/api/cluster_leases.h \
	http/api/dashboard.c \
	http/api/data.c \
	http/api/rollback.c \
	http/api/rollouts.c http/api/rollouts.h \
	http/api/events.c \
	http/api/exec.c \
	http/api/export.c \
	http/api/exposed.c http/api/exposed.h \
	http/api/forwarded.c \
	http/api/groups.c \
	http/api/handlers.h \
	http/api/health.c \
	http/api/join.c \
	http/api/keys.c http/api/keys.h \
	http/api/log_places.c http/api/log_places.h \
	http/api/log_source.c http/api/log_source.h \
	http/api/logs.c \
	http/api/machines.c \
	http/api/manifests.c \
	http/api/messages.c http/api/messages.h \
	http/api/names.c \
	http/api/nodes.c http/api/nodes.h \
	http/api/peer_limits.h \
	http/api/problems.c http/api/problems.h \
	http/api/runs.c \
	http/api/search.c \
	http/api/secrets.c \
	http/api/services.c http/api/services.h \
	http/api/workloads.c \
	http/api/workers.c http/api/workers.h \
	http/api/session.c \
	http/api/snapshot.c \
	http/api/states.c \
	http/api/supervisors.c \
	http/api/targets.c \
	http/api/tokens.c \
	http/api/traffic.c \
	http/api/usage.c \
	http/api/blobs/blob_receive.c \
	http/api/blobs/blob_probe.c http/api/blobs/blob_probe.h \
	http/api/blobs/blob_replicate.c \
	http/api/blobs/blob_send.c \
	http/api/blobs/blob_transfer.c http/api/blobs/blob_transfer.h \
	http/api/blobs/server_removal.c http/api/blobs/server_removal.h \
	http/api/blobs/transfer_body.c http/api/blobs/transfer_body.h \
	http/api/objects/agent_objects.c \
	http/api/objects/archive_transfer.c http/api/objects/archive_transfer.h \
	http/api/objects/files_download.c \
	http/api/objects/files_replace.c \
	http/api/objects/files_store.c http/api/objects/files_store.h \
	http/api/objects/object_transfer.c http/api/objects/object_transfer.h \
	http/auth/audit.c http/auth/audit.h \
	http/auth/foreign_agents.c http/auth/foreign_agents.h \
	http/auth/auth.c http/auth/auth.h \
	http/auth/sender.c http/auth/sender.h
HTTP_LIBS = http/libhttp.a $(WEB_LIBS) $(HTTPD_LIBS) controlplane/objects/libobjects.a lib/pack/libpack.a $(BLOBS_LIBS)
