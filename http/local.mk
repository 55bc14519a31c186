# http: the REST API; api/ has one file for each resource.
noinst_LIBRARIES += http/libhttp.a
http_libhttp_a_SOURCES = \
	http/agent_certificates.c http/agent_certificates.h \
	http/audit.c http/audit.h \
	http/connections.c http/connections.h \
	http/forward.c http/forward.h \
	http/gate.c http/gate.h \
	http/http_server.c http/http_server.h \
	http/http_thread.c http/http_thread.h \
	http/metrics.c http/metrics.h \
	http/problem.c http/problem.h \
	http/reading.c http/reading.h \
	http/request.c http/request.h \
	http/response.c http/response.h \
	http/routes.c http/routes.h \
	http/sender.c http/sender.h \
	http/target.c http/target.h \
	http/blobs/server_removal.c http/blobs/server_removal.h \
	http/blobs/receive.c \
	http/blobs/replicate.c \
	http/blobs/send.c \
	http/blobs/store.c http/blobs/store.h \
	http/blobs/transfer.c http/blobs/transfer.h \
	http/blobs/upkeep.c http/blobs/upkeep.h \
	http/api/agents.c \
	http/api/alarms.c http/api/alarms.h \
	http/api/blobs.c \
	http/api/child_wait.c http/api/child_wait.h \
	http/api/children.c http/api/children.h \
	http/api/cluster.c \
	http/api/dashboard.c \
	http/api/deployments.c http/api/deployments.h \
	http/api/events.c \
	http/api/generations.c \
	http/api/groups.c \
	http/api/handlers.h \
	http/api/health.c \
	http/api/log_places.c http/api/log_places.h \
	http/api/logs.c http/api/logs.h \
	http/api/manifests.c \
	http/api/messages.c \
	http/api/names.c \
	http/api/nodes.c \
	http/api/render.c http/api/render.h \
	http/api/snapshot.c \
	http/api/supervisors.c \
	http/api/tokens.c
HTTP_LIBS = http/libhttp.a $(WEB_LIBS) $(CONTROLPLANE_LIBS) $(CLIENT_LIBS) $(MHD_LIBS)
