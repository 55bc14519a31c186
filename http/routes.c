#include "http/routes.h"

#include "http/api/handlers.h"
#include "http/core/response.h"
#include "http/handling/reading.h"
#include "lib/model/limits.h"

#include <glib.h>

#define BLOB "/v1/blobs/{sha256}"
#define CHILD "/v1/children/{name}"
#define NODE "/v1/nodes/{name}"
#define GROUP "/v1/groups/{group}"
#define NAME "/v1/names/{name}"
#define SERVICE "/v1/services/{name}"
#define WORKER SERVICE "/keys/{key}"

#define WAIT "wait", "timeout_ms"
#define WAITS(GOAL) .goal = GOAL_##GOAL, .parameters = {WAIT}
#define INTERRUPTS(GOAL) .goal = GOAL_##GOAL, .parameters = {WAIT, "abort_release", "force"}
#define ROLLS_BACK .goal = GOAL_ROLLED_BACK, .parameters = {WAIT, "if_plan"}
#define POLICY "max_parallel", "stable_ms", "deadline_ms", "max_failures", "on_failure", "canary"
#define WAITS_STABLE(GOAL) .goal = GOAL_##GOAL, .parameters = {WAIT, "stable_ms"}
/* A full node may list each child twice. Packed, that still fits a log entry. */
#define REGISTRATION_BYTES (2 * (size_t)LIMIT_BODY_BYTES)
#define DELIVERS .delivers = true, .body_max = LIMIT_MESSAGE_BYTES
#define AWAITS_REPLY DELIVERS, .awaits_reply = true
#define WATCHES(KIND) .interest = reading_interest, .waiter = WAITER_##KIND
#define WATCHES_TOPIC(TOPIC) WATCHES(EVENTS), .topics = 1u << BROOD__EVENT__TOPIC__##TOPIC
#define ON_CHILD(KIND) children_act, .action = BROOD__CHILD_REQUEST__KIND__##KIND
#define ON_APPLICATION(KIND)                                                                       \
    workloads_act_on_application, .action = BROOD__WORKLOAD_REQUEST__KIND__##KIND
#define ON_ROLLOUT(KIND) rollouts_act, .action = BROOD__ROLLOUT_REQUEST__KIND__##KIND
#define ON_NODE(KIND) nodes_act, .action = BROOD__NODE_CHANGE__KIND__##KIND
#define MIN_INDEX "min_index", "wait_ms"
#define PAGES "limit", "cursor"
#define LOGS                                                                                       \
    "stream", "tail", "follow", "timestamps", "positions", "until_end", "from", "since_time",      \
        "previous"

#define ROW(place, verb, path, ...)                                                                \
    {.where = (place), .method = (verb), .pattern = path, __VA_ARGS__}
/* Right and scope are pasted into names, so a row without them does not compile. The handler and
 * any other fields follow them. */
#define ROUTE_AT(place, METHOD, path, RIGHT, SCOPE, ...)                                           \
    ROW(place, HTTP_##METHOD, path, .right = RIGHT_##RIGHT, .scope = SCOPE_##SCOPE,                \
        .handle = __VA_ARGS__)
/* The usual case: any server serves a read, and the leader serves a write. */
#define ROUTE(METHOD, path, RIGHT, SCOPE, ...)                                                     \
    ROW(HTTP_##METHOD == HTTP_GET ? ANY_SERVER : ON_LEADER, HTTP_##METHOD, path,                   \
        .right = RIGHT_##RIGHT, .scope = SCOPE_##SCOPE, .handle = __VA_ARGS__)

static const struct route rows[] = {
    ROUTE(GET, "/v1/names", READ, EACH, names_list, WATCHES(EVENTS),
          .topics = 1u << BROOD__EVENT__TOPIC__CHILD | 1u << BROOD__EVENT__TOPIC__NAME,
          .parameters = {PAGES}),
    ROUTE(GET, NAME, READ, CHILD, names_get, WATCHES(CHILD), WAITS_STABLE(READY)),
    ROUTE(PUT, NAME, DEPLOY, CHILD, names_put),
    ROUTE(DELETE, NAME, DEPLOY, CHILD, names_delete),
    ROUTE(GET, NAME "/members", READ, CHILD, names_members, .interest = name_members_interest,
          .parameters = {PAGES}),
    ROUTE(POST, NAME "/check", READ, CHILD, names_check),
    ROUTE_AT(HERE, POST, NAME "/messages", CALL, CHILD, names_message, DELIVERS,
             .parameters = {"timeout_ms"}),
    ROUTE_AT(HERE, POST, NAME "/call", CALL, CHILD, names_message, AWAITS_REPLY,
             .parameters = {"timeout_ms"}),

    ROUTE(GET, "/v1/children", READ, EACH, children_list, .interest = children_interest,
          .parameters = {"application", "service", "group", "node", "state", "prefix", "failed_run",
                         "keyless", "about", "specs", PAGES}),
    ROUTE(GET, "/v1/search", READ, EACH, search_get,
          .parameters = {"q", "names", "node", "application", "workload", "state", "kind", "sort",
                         "offset", "limit", "specs"}),
    ROUTE(GET, CHILD, READ, CHILD, children_get, WATCHES(CHILD),
          .parameters = {"explain", "removed"}),
    ROUTE(PUT, CHILD, DEPLOY, CHILD, children_put, .goal = GOAL_RUNNING,
          .parameters = {"replace", "adopt", "abort_release", WAIT, "stable_ms"},
          .takes_yaml = true),
    ROUTE(DELETE, CHILD, DEPLOY, CHILD, ON_CHILD(REMOVE), INTERRUPTS(REMOVED)),
    ROUTE(POST, CHILD "/start", OPERATE, CHILD, children_start, WAITS_STABLE(RUNNING)),
    ROUTE(POST, CHILD "/stop", OPERATE, CHILD, ON_CHILD(STOP), .goal = GOAL_STOPPED,
          .parameters = {WAIT, "stable_ms", "force", "abort_release"}),
    ROUTE(POST, CHILD "/restart", OPERATE, CHILD, children_restart, .goal = GOAL_RUNNING,
          .parameters = {WAIT, "stable_ms", "force"}),
    ROUTE(POST, CHILD "/move", OPERATE, CHILD, children_move, .needs_worker = true,
          WAITS_STABLE(MOVED)),
    ROUTE(POST, CHILD "/signal", OPERATE, CHILD, children_signal, .needs_worker = true),
    ROUTE(POST, CHILD "/reload", OPERATE, CHILD, ON_CHILD(RELOAD), .needs_worker = true,
          WAITS(RELOADED)),
    ROUTE(POST, CHILD "/trigger", OPERATE, CHILD, ON_CHILD(TRIGGER), WAITS(COMPLETED)),
    ROUTE(POST, CHILD "/pause", OPERATE, CHILD, ON_CHILD(PAUSE)),
    ROUTE(POST, CHILD "/resume", OPERATE, CHILD, ON_CHILD(RESUME)),
    ROUTE(POST, CHILD "/runs", DEPLOY, CHILD, children_put, .goal = GOAL_COMPLETED,
          .parameters = {"like", "replace", "adopt", "abort_release", WAIT, "stable_ms"},
          .takes_yaml = true),
    ROUTE(GET, CHILD "/runs", READ, CHILD, runs_get, WATCHES(CHILD), .parameters = {"run"}),
    ROUTE(POST, CHILD "/dismiss", OPERATE, CHILD, ON_CHILD(DISMISS)),
    ROUTE(GET, CHILD "/state", OPERATE, CHILD, states_get, .parameters = {MIN_INDEX, "version"}),
    ROUTE(PUT, CHILD "/state", OPERATE, CHILD, states_put, .parameters = {"timeout_ms"}),
    ROUTE(DELETE, CHILD "/state", OPERATE, CHILD, states_delete, .parameters = {"timeout_ms"}),
    ROUTE(GET, CHILD "/inbox", OPERATE, CHILD, inboxes_list, .parameters = {MIN_INDEX, PAGES}),
    ROUTE(POST, CHILD "/inbox/{action}", OPERATE, CHILD, inboxes_act,
          .parameters = {"id", "cursor"}),
    ROUTE(GET, CHILD "/files", OPERATE, CHILD, files_get, .cannot_forward = true,
          .parameters = {"version", "at", "path", "list", PAGES}),
    ROUTE(PUT, CHILD "/files", DEPLOY, CHILD, files_put, .receive = files_receive,
          .goal = GOAL_RUNNING,
          .parameters = {"version", "from", "cursor", "replace", "abandon_data", "parameters", WAIT,
                         "stable_ms", "path", "file_name", "executable"}),
    ROUTE(POST, CHILD "/restore", DEPLOY, CHILD, restores_post, WAITS_STABLE(RESTORED)),
    ROUTE_AT(HERE, GET, CHILD "/logs", READ, CHILD, logs_get,
             .parameters = {LOGS, "epoch", "incarnations", "node"}),
    ROUTE(GET, CHILD "/exec", DEPLOY, CHILD, exec_get, .upgrades = true, .cannot_forward = true,
          .parameters = {"command", "stdin", "tty", "width", "height", "term"}),
    ROUTE(GET, CHILD "/events", READ, CHILD, children_events, WATCHES(CHILD),
          .parameters = {"after", "limit"}),

    ROUTE_AT(HERE, POST, "/v1/proxy/routes", VISIT, EACH, exposed_post, .is_routine = true),

    ROUTE(GET, "/v1/applications", READ, EACH, applications_list, .interest = applications_interest,
          .parameters = {"application", "jobs", "removed", PAGES}),
    ROUTE(GET, "/v1/applications/{name}", READ, EACH, applications_get,
          .interest = applications_interest, .parameters = {"workloads_after"}),
    ROUTE(PUT, "/v1/applications/{name}", DEPLOY, APPLICATION, applications_put,
          .takes_yaml = true),
    ROUTE(POST, "/v1/applications/{name}/children", DEPLOY, EACH, children_create,
          WAITS_STABLE(RUNNING), .takes_yaml = true),
    ROUTE(GET, "/v1/applications/{name}/releases", READ, EACH, releases_list,
          .interest = applications_interest),
    ROUTE(GET, "/v1/applications/{name}/releases/{number}", READ, EACH, releases_get,
          .interest = applications_interest),

    ROUTE(GET, "/v1/services", READ, EACH, services_list, .interest = services_interest,
          .parameters = {"application", "specs", PAGES}),
    ROUTE(GET, SERVICE, READ, CHILD, services_get, .interest = service_interest),
    ROUTE(PUT, SERVICE, DEPLOY, CHILD, manifests_apply, .goal = GOAL_DEPLOYED,
          .parameters = {"adopt", "abort_release", WAIT, POLICY, "force"}, .takes_yaml = true),
    ROUTE(PATCH, SERVICE, DEPLOY, CHILD, services_patch, .goal = GOAL_DEPLOYED,
          .parameters = {WAIT, "force"}),
    ROUTE(DELETE, SERVICE, DEPLOY, CHILD, services_delete, .goal = GOAL_REMOVED,
          .parameters = {WAIT, "purge", "abort_release", "force"}),
    ROUTE(POST, SERVICE "/scale", DEPLOY, CHILD, services_scale, WAITS(DEPLOYED)),

    ROUTE(GET, SERVICE "/keys", READ, CHILD, keys_list, .interest = service_interest,
          .parameters = {"q", "removed", PAGES}),
    ROUTE(GET, WORKER, READ, CHILD, keys_get, .interest = service_interest),
    ROUTE(PUT, WORKER, VISIT, CHILD, workers_put, .wakes_worker = true, .servers_too = true,
          .goal = GOAL_READY,
          .parameters = {"timeout_ms", "async", "since", "undelivered", "visitor", "undo_removal"}),
    ROUTE(DELETE, WORKER, OPERATE, CHILD, workers_delete, .goal = GOAL_REMOVED,
          .parameters = {WAIT, "purge"}),
    ROUTE(GET, WORKER "/state", OPERATE, CHILD, states_get, .parameters = {MIN_INDEX, "version"}),
    ROUTE(PUT, WORKER "/state", OPERATE, CHILD, states_put, .parameters = {"timeout_ms"}),
    ROUTE(DELETE, WORKER "/state", OPERATE, CHILD, states_delete, .parameters = {"timeout_ms"}),
    ROUTE_AT(HERE, POST, WORKER "/messages", CALL, CHILD, workers_message, DELIVERS,
             .parameters = {"timeout_ms"}),
    ROUTE_AT(HERE, POST, WORKER "/call", CALL, CHILD, workers_message, AWAITS_REPLY,
             .parameters = {"timeout_ms"}),

    /* A group is created, changed and removed only through its members. */
    ROUTE(GET, "/v1/groups", READ, EACH, groups_list, WATCHES(CHILDREN), .parameters = {PAGES}),
    ROUTE(GET, GROUP, READ, EACH, groups_get, .interest = group_interest,
          .parameters = {"state", PAGES}),
    ROUTE(PUT, GROUP "/members/{name}", DEPLOY, EACH, groups_change),
    ROUTE(DELETE, GROUP "/members/{name}", DEPLOY, EACH, groups_change),

    ROUTE_AT(HERE, POST, GROUP "/messages", CALL, GROUP, groups_message, DELIVERS,
             .parameters = {"timeout_ms"}),
    ROUTE_AT(HERE, POST, GROUP "/call", CALL, GROUP, groups_message, AWAITS_REPLY,
             .parameters = {"timeout_ms"}),

    ROUTE(POST, "/v1/applications/{name}/start", OPERATE, EACH, ON_APPLICATION(START),
          WAITS_STABLE(RUNNING)),
    ROUTE(POST, "/v1/applications/{name}/stop", OPERATE, EACH, ON_APPLICATION(STOP),
          INTERRUPTS(STOPPED)),
    ROUTE(POST, "/v1/applications/{name}/restart", OPERATE, EACH, ON_APPLICATION(RESTART),
          INTERRUPTS(DEPLOYED)),
    ROUTE(DELETE, "/v1/applications/{name}", DEPLOY, EACH, applications_delete,
          .action = BROOD__WORKLOAD_REQUEST__KIND__REMOVE, .goal = GOAL_REMOVED,
          .parameters = {WAIT, "abort_release", "force", "forget"}),
    ROUTE(POST, "/v1/workloads", OPERATE, EACH, workloads_act, .goal = GOAL_RUNNING,
          .parameters = {WAIT, "stable_ms", "abort_release", "force"}),
    ROUTE(GET, "/v1/outcome", READ, EACH, outcome_get, .asks_outcome = true,
          .needs_leader = outcome_needs_leader, .goal = GOAL_RUNNING,
          .parameters = {"name", "rollout", "node", "machine", "server", WAIT, "stable_ms", "since",
                         "same_spec", "run", "after_epoch"}),
    ROUTE(POST, "/v1/apply", DEPLOY, EACH, manifests_apply, .readers_may_try = true,
          .body_max = LIMIT_MANIFEST_BYTES, .goal = GOAL_DEPLOYED,
          .parameters = {"if_index", "if_plan", "pending_blobs", WAIT, POLICY, "force"},
          .takes_yaml = true),
    ROUTE(GET, "/v1/export", READ, EACH, export_get,
          .parameters = {"application", "name", "release", "format", MIN_INDEX},
          .cannot_forward = true),
    ROUTE(GET, "/v1/rollouts", READ, EACH, rollouts_list, WATCHES_TOPIC(ROLLOUT),
          .parameters = {PAGES, "application", "state", "about"}),
    ROUTE(GET, "/v1/rollouts/{id}", READ, ROLLOUT, rollouts_get, WATCHES_TOPIC(ROLLOUT)),
    ROUTE(POST, "/v1/rollouts/{id}/pause", DEPLOY, ROLLOUT, ON_ROLLOUT(PAUSE)),
    ROUTE(POST, "/v1/rollouts/{id}/resume", DEPLOY, ROLLOUT, ON_ROLLOUT(RESUME), WAITS(DEPLOYED)),
    ROUTE(POST, "/v1/rollouts/{id}/abort", DEPLOY, ROLLOUT, ON_ROLLOUT(ABORT)),
    ROUTE(POST, "/v1/rollouts/{id}/rollback", DEPLOY, ROLLOUT, rollback_rollout, ROLLS_BACK),
    ROUTE(POST, "/v1/rollouts/{id}/promote", DEPLOY, ROLLOUT, ON_ROLLOUT(PROMOTE), WAITS(DEPLOYED)),
    ROUTE(POST, "/v1/applications/{name}/rollback", DEPLOY, EACH, rollback_application, ROLLS_BACK),

    ROUTE_AT(HERE, GET, "/v1/usage", READ, EACH, usage_get,
             .parameters = {"node", "name", "service", "about", "history", "timeout_ms"}),
    ROUTE_AT(ON_LEADER, GET, "/v1/traffic", READ, EACH, traffic_get, .parameters = {"about"}),
    ROUTE_AT(HERE, GET, "/v1/logs", READ, EACH, logs_get_merged, .parameters = {LOGS, "about"}),
    ROUTE(GET, "/v1/resolve", READ, EACH, name_filter_resolve, .parameters = {"about"}),

    ROUTE_AT(ON_LEADER, GET, "/v1/nodes", READ, ANY, nodes_list, WATCHES(NODES),
             .parameters = {PAGES}),
    ROUTE_AT(ON_LEADER, GET, NODE, READ, ANY, nodes_get, WATCHES(NODE)),
    ROUTE(PATCH, NODE, ADMIN, ALL, nodes_patch),
    ROUTE(DELETE, NODE, ADMIN, ALL, ON_NODE(REMOVE_NODE), .parameters = {"abandon_data"}),
    ROUTE(POST, NODE "/cordon", OPERATE, ALL, nodes_cordon),
    ROUTE(POST, NODE "/uncordon", OPERATE, ALL, ON_NODE(UNCORDON)),
    ROUTE(POST, NODE "/drain", OPERATE, ALL, nodes_drain, WAITS(DRAINED)),
    ROUTE(POST, NODE "/revoke", ADMIN, ALL, nodes_revoke, .parameters = {"force"}),
    ROUTE(POST, NODE "/confirm-dead", ADMIN, ALL, nodes_confirm_dead),
    ROUTE_AT(HERE, GET, NODE "/data", READ, ALL, data_list),
    ROUTE(DELETE, NODE "/data/{child}", ADMIN, ALL, data_delete, .parameters = {"force"}),

    ROUTE(GET, "/v1/machines", READ, ALL, machines_list, .parameters = {PAGES}),
    ROUTE(DELETE, "/v1/machines/{name}", ADMIN, ALL, machines_remove, .goal = GOAL_MACHINE_REMOVED,
          .parameters = {WAIT, "force", "dead", "abandon_data"}),

    ROUTE(GET, "/v1/blobs", READ, ALL, blobs_list, WATCHES_TOPIC(BLOB), .parameters = {PAGES}),
    ROUTE(GET, BLOB, READ, ANY, blobs_get, WATCHES_TOPIC(BLOB)),
    /* A blob is named by its content, so pushing it twice does no harm. */
    ROUTE(PUT, BLOB, DEPLOY, ANY, blobs_put, .receive = blobs_receive, .is_repeatable = true),
    ROUTE(DELETE, BLOB, ADMIN, ALL, blobs_delete),
    ROUTE_AT(HERE, GET, BLOB "/content", BACKUP, ALL, blobs_content),

    ROUTE_AT(HERE, GET, "/v1/objects", SERVER, NONE, objects_check, .parameters = {"min_index"}),
    ROUTE_AT(HERE, GET, "/v1/objects/{object}", BACKUP, ALL, objects_get, .servers_too = true,
             .parameters = {"local"}),
    ROUTE_AT(HERE, PUT, "/v1/objects/{object}", SERVER, NONE, response_no_content,
             .receive = objects_receive, .parameters = {"merge"}),

    ROUTE(POST, "/v1/rebalance", OPERATE, ALL, nodes_rebalance, WAITS(REBALANCED)),

    ROUTE_AT(ON_LEADER, GET, "/v1/cluster", READ, ANY, cluster_get, .describes_server = true,
             .servers_too = true, WATCHES(CLUSTER)),
    ROUTE(PATCH, "/v1/cluster", ADMIN, ALL, cluster_patch),
    ROUTE_AT(HERE, GET, "/v1/cluster/trace", ADMIN, ALL, cluster_trace),
    ROUTE_AT(HERE, GET, "/v1/cluster/self", ADMIN, ALL, cluster_self, .servers_too = true),
    ROUTE_AT(HERE, GET, "/v1/cluster/era", PUBLIC, NONE, cluster_get_era),
    ROUTE_AT(HERE, PUT, "/v1/cluster/era", SERVER, NONE, cluster_put_era),
    ROUTE(POST, "/v1/cluster/servers", ADMIN, ALL, cluster_add_server, .servers_too = true,
          WAITS(SERVER_JOINED)),
    ROUTE(PUT, "/v1/cluster/servers/{name}/report", SERVER, NONE, cluster_put_report),
    ROUTE_AT(HERE, POST, "/v1/cluster/forwarded", SERVER, NONE, forwarded_post,
             .takes_bytes = true),
    ROUTE(POST, "/v1/cluster/transfer", ADMIN, ALL, cluster_transfer),
    ROUTE(POST, "/v1/cluster/key/rotate", ADMIN, ALL, secrets_rotate_key, .parameters = {"ca"}),
    ROUTE_AT(HERE, PUT, "/v1/cluster/key", SERVER, NONE, secrets_receive_key),
    ROUTE(POST, "/v1/cluster/ca/rotate", ADMIN, ALL, authority_rotate),
    ROUTE_AT(HERE, GET, "/v1/ca", PUBLIC, NONE, authority_get,
             .parameters = {"retired", "lineage"}),

    ROUTE(PUT, "/v1/cluster/snapshot/pin", BACKUP, ALL, objects_pin,
          .parameters = {"holder", "snapshot_index", "duration_ms"}),
    ROUTE(GET, "/v1/cluster/snapshot", BACKUP, ALL, snapshot_get,
          .parameters = {"plain_secrets", "holder", MIN_INDEX}, .cannot_forward = true),

    ROUTE(PATCH, "/v1/applications/{name}/secrets", DEPLOY, EACH, application_secrets_patch,
          .may_join_rollout = true, .goal = GOAL_DEPLOYED, .parameters = {WAIT, "force"}),
    ROUTE(POST, "/v1/secrets/reseal", ADMIN, ALL, secrets_reseal),

    ROUTE_AT(ON_LEADER, GET, "/v1/problems", READ, EACH, problems_list, .describes_server = true,
             .parameters = {"severity"}),
    ROUTE_AT(ON_LEADER, GET, "/v1/status", READ, EACH, problems_status, .describes_server = true,
             .parameters = {"about"}),
    ROUTE(GET, "/v1/targets/children", METRICS, EACH, targets_children,
          .parameters = {"application", "service", "group", "port"}),
    ROUTE(GET, "/v1/targets/agents", METRICS, ANY, targets_agents),

    ROUTE_AT(HERE, GET, "/v1/events", READ, EACH, events_get,
             .parameters = {"after", "topic", "name", "follow", "about", "since_time"}),

    ROUTE_AT(HERE, GET, "/v1/tokens/self", KNOWN, NONE, tokens_self),
    ROUTE(POST, "/v1/tokens/bootstrap", BOOTSTRAP, NONE, tokens_bootstrap),
    ROUTE(POST, "/v1/tokens/recover", SERVER, NONE, tokens_recover),
    ROUTE(POST, "/v1/certificates/metrics", METRICS, ALL, certificates_issue_metrics),
    ROUTE(GET, "/v1/tokens", ADMIN, EACH, tokens_list, .interest = tokens_interest,
          .parameters = {PAGES}),
    ROUTE(POST, "/v1/tokens", ADMIN, EACH, tokens_create),
    ROUTE(GET, "/v1/tokens/{id}", ADMIN, EACH, tokens_get, .interest = tokens_interest),
    ROUTE(DELETE, "/v1/tokens/{id}", ADMIN, EACH, tokens_delete),
    ROUTE_AT(HERE, POST, "/v1/session", KNOWN, NONE, session_create),
    ROUTE_AT(HERE, DELETE, "/v1/session", KNOWN, NONE, session_delete),

    ROUTE(POST, "/v1/join", JOIN, NONE, join_post),
    ROUTE(PUT, "/v1/agents/{name}", AGENT, NONE, agents_register, .registers_node = true,
          .body_max = REGISTRATION_BYTES),
    ROUTE(POST, "/v1/agents/{name}/lease", AGENT, NONE, agents_lease),
    ROUTE_AT(HERE, GET, "/v1/agents/{name}/assignments", AGENT, NONE, agents_assignments,
             WATCHES(ASSIGNMENTS)),
    ROUTE_AT(HERE, GET, "/v1/agents/{name}/blobs/{sha256}", AGENT, NONE, agents_blob),
    ROUTE(GET, "/v1/agents/{name}/files/{child}", AGENT, NONE, agents_object,
          .cannot_forward = true, .parameters = {"files_id", "content_id"}),
    ROUTE(POST, "/v1/agents/{name}/saves", AGENT, NONE, agents_save,
          .receive = agents_receive_save),
    ROUTE(POST, "/v1/agents/{name}/reports", AGENT, NONE, agents_report,
          .body_max = 8 * LIMIT_REPORT_BYTES),
    ROUTE(POST, "/v1/agents/{name}/certificate", AGENT, NONE, certificates_renew_node,
          .renews_certificate = true),
    ROUTE(POST, "/v1/agents/{name}/sweep", AGENT, NONE, agents_sweep),
    ROUTE_AT(HERE, POST, "/v1/agents/{name}/call", AGENT, NONE, agents_call, AWAITS_REPLY,
             .parameters = {"from", "epoch", "to", "key", "timeout_ms"}),

    ROUTE_AT(HERE, GET, "/livez", PUBLIC, NONE, health_live),
    ROUTE_AT(HERE, GET, "/readyz", PUBLIC, NONE, health_ready, .parameters = {"noleader"}),
    ROUTE_AT(HERE, GET, "/healthz", PUBLIC, NONE, health_ready, .parameters = {"noleader"}),
    ROUTE_AT(HERE, GET, "/metrics", METRICS, ALL, metrics_get, .parameters = {"children"}),
    ROUTE_AT(HERE, GET, "/v1", PUBLIC, NONE, dashboard_api_index, .parameters = {"routes"}),
    ROUTE_AT(HERE, GET, "/openapi.json", PUBLIC, NONE, dashboard_openapi),
    ROUTE_AT(HERE, GET, "/", PUBLIC, NONE, dashboard_file),
    ROUTE_AT(HERE, GET, ROUTE_ASSET, PUBLIC, NONE, dashboard_file),
};
static_assert(G_N_ELEMENTS(rows) < ROUTES_MAX);

const struct route_list routes = {rows, G_N_ELEMENTS(rows)};
