/* handlers.h — the handlers in the route table, with one file for each resource, and single
 * functions that these files offer each other. HTTP thread only. */
#ifndef BROOD_HTTP_API_HANDLERS_H
#define BROOD_HTTP_API_HANDLERS_H

#include "http/core/request.h"

typedef void route_handler(struct request *request);
typedef bool route_interest(struct request *request, struct waiter_interest *interest);

/* groups.c */
route_handler groups_list, groups_get, names_list, names_members, groups_change;
route_interest group_interest, name_members_interest;

/* workloads.c */
route_handler workloads_act, workloads_act_on_application;
/* children.c */
route_handler children_list, search_get, children_get, children_put, children_create, children_act;
route_handler children_start, children_restart, children_move, children_signal;
route_handler runs_get;
route_interest children_interest;
/* services.c */
route_handler services_list, services_get, services_patch, services_delete, services_scale;
route_interest services_interest, service_interest;
/* Responds with 404, and says so if the name is a child's. */
void services_respond_not_found(struct request *request, const char *name);
/* workers.c */
route_handler workers_put, workers_delete, workers_message;
/* Like messages_deliver, for the worker with this key, which is created or woken if necessary. The
 * caller has authorized the request. Copies both strings. */
void workers_deliver(struct request *request, const char *service, const char *key);
typedef void worker_user(struct request *request, void *data);
/* For a request that needs the process of the existing key in its path. Wakes the key if necessary,
 * and calls `then` once its agent has promised to keep it awake; or responds with a problem. Any
 * other child, and a worker that has failed, are left to `then` at once. The caller has authorized
 * the request. Takes ownership of `data`, which may be NULL, and replaces request->data. */
void workers_await(struct request *request, worker_user *then, void *data,
                   GDestroyNotify free_data);
/* keys.c */
route_handler keys_list, keys_get;
/* Returns the worker of /v1/services/{name}/keys/{key}, awake or asleep, for child_unref.
 * Returns NULL with a fault if there is none, or if the caller lacks the route's right for its
 * service. The caller holds the read lock. */
struct child_record *keys_find(const struct request *request, const struct state *state,
                               struct fault *fault);
/* exposed.c */
route_handler exposed_post;
/* Returns the key of the proxies' tickets for this node, for g_free. Needs the state's lock. */
char *exposed_ticket_key(const struct http_thread *thread, const struct state *state,
                         const struct node_record *node);
/* inboxes.c */
route_handler inboxes_list, inboxes_act;

/* states.c */
route_handler states_get, states_put, states_delete;
/* restores.c */
route_handler restores_post;

/* objects/files_download.c, objects/files_replace.c */
route_handler files_get, files_put;
bool files_receive(struct request *request, struct fault *fault);
/* names.c */
route_handler names_get, names_check, names_put, names_delete, names_message;
/* Responds with 404 for the name in the path, and says so if it is a service's. */
void names_respond_not_found(struct request *request);
/* messages.c */
route_handler groups_message;
/* manifests.c */
route_handler manifests_apply;
/* applications.c */
route_handler applications_list, applications_get, applications_put, applications_delete,
    releases_list, releases_get;
bool applications_interest(struct request *request, struct waiter_interest *interest);
/* rollouts.c */
route_handler rollouts_list, rollouts_get, rollouts_act;
/* rollback.c */
route_handler rollback_application, rollback_rollout;
/* nodes.c */
route_handler nodes_list, nodes_get, nodes_patch, nodes_cordon, nodes_drain, nodes_confirm_dead,
    nodes_rebalance, nodes_act;
/* Precedes a confirmation that the node in the path is dead. The state machine refuses a node that
 * is ready, but only the leader knows that a silent one is alive. Returns false after responding
 * with a problem. */
bool nodes_check_not_renewing(struct request *request);
/* authority.c */
route_handler authority_get, authority_rotate;
/* cluster.c */
route_handler cluster_get, cluster_patch, cluster_self, cluster_trace, cluster_transfer,
    cluster_add_server, cluster_put_report;
/* cluster_era.c */
route_handler cluster_get_era, cluster_put_era;
/* secrets.c */
route_handler secrets_reseal, secrets_rotate_key, secrets_receive_key, application_secrets_patch;
/* blobs.c, and objects/blob_push.c */
route_handler blobs_list, blobs_get, blobs_put, blobs_delete, blobs_content, agents_blob;
bool blobs_receive(struct request *request, struct fault *fault);
/* Responds with the record of the blob in the path. */
void blobs_respond(struct request *request, unsigned status);
/* http/api/objects/ */
route_handler objects_check, objects_get, objects_pin, agents_object, agents_save;
bool objects_receive(struct request *request, struct fault *fault);
bool agents_receive_save(struct request *request, struct fault *fault);
/* problems.c */
route_handler problems_list, problems_status;
/* name_filter.c */
route_handler name_filter_resolve;
/* targets.c */
route_handler targets_children, targets_agents;
/* snapshot.c */
route_handler snapshot_get;
/* tokens.c */
route_handler tokens_list, tokens_get, tokens_self, tokens_create, tokens_delete, tokens_bootstrap,
    tokens_recover, nodes_revoke;
route_interest tokens_interest;
/* join.c */
route_handler join_post;
/* events.c */
route_handler events_get, children_events;
/* certificates.c */
route_handler certificates_renew_node, certificates_issue_metrics;

/* agents.c */
route_handler agents_register, agents_lease, agents_assignments, agents_report, agents_sweep,
    agents_call;
/* data.c */
route_handler data_list, data_delete;
/* usage.c */
route_handler usage_get, traffic_get;
/* exec.c */
route_handler exec_get;
/* export.c */
route_handler export_get;
/* logs.c */
route_handler logs_get, logs_get_merged;
/* health.c, metrics.c, dashboard.c */
route_handler health_live, health_ready, metrics_get, dashboard_file, dashboard_openapi,
    dashboard_api_index;

/* session.c */
route_handler session_create, session_delete;
/* waiting.c */
route_handler outcome_get;
bool outcome_needs_leader(const struct request *request);

/* machines.c */
route_handler machines_list, machines_remove;

/* forwarded.c */
route_handler forwarded_post;

#endif
