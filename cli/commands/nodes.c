/* node, cluster rebalance: list the nodes; change, remove or empty one; spread the children. */
#include "cli/command.h"
#include "cli/commands/machines.h"
#include "cli/output/show.h"
#include "cli/wait/wait.h"
#include "lib/base/message.h"
#include "lib/base/size_text.h"
#include "lib/model/json/json.h"
#include <stdio.h>
#include <string.h>

#define NO_WEIGHT G_MININT

static struct {
    bool wait, no_wait, dry_run, force, no_labels;
    int64_t timeout_ms; /* -1: not given */
    char **labels, *policy, *reason;
    int weight;
    int64_t deadline_ms; /* -1: not given */
    bool abandons_data;
} options = {.deadline_ms = -1, .timeout_ms = -1, .weight = NO_WEIGHT};

static void cell_lease(struct table *table, const Brood__Node *node)
{
    if (node->has_lease_remaining_ms)
        table_add_format(table, "%.1fs", (double)node->lease_remaining_ms / 1000);
    else table_add(table, NULL);
}

/* Committed memory and capacity. */
static void cell_memory(struct table *table, const Brood__Node *node)
{
    uint64_t committed = node->memory_committed_bytes;
    uint64_t capacity = node->memory_bytes;
    if (capacity == 0) table_add(table, NULL);
    else table_add_format(table, "%s/%s", size_text(committed).text, size_text(capacity).text);
}

static const char *state_of_node(const void *item)
{
    const Brood__Node *node = item;
    return node->state;
}

static void add_node_row(struct table *table, const void *item)
{
    const Brood__Node *node = item;
    table_add(table, node->name);
    cell_state(table, node->state);
    table_add(table, node->address);
    cell_number(table, node->children);
    cell_lease(table, node);
    cell_yes_no(table, node->eligible);
    cell_memory(table, node);
    cell_pairs(table, node->labels, node->n_labels);
    table_add(table, node->version);
    table_add(table, node->reason);
}

static const struct columns node_columns = {
    .type = &brood__node__descriptor,
    .headings = {"NAME", "STATE", "ADDRESS", "CHILDREN", "LEASE", "ELIGIBLE", "MEMORY", "LABELS",
                 "VERSION", "REASON"},
    .add_row = add_node_row,
};

const struct command nodes_command = {
    .name = "node ls",
    .summary = "List the nodes",
    .usage = "[OPTION...]",
    .description = "Lists the nodes, problems first. MEMORY shows the sum of the children's\n"
                   "memory limits and the node's memory capacity.",
    .run = run_listing,
    .data = &(const struct listing){"/v1/nodes", &node_columns, .state_of = state_of_node},
};

const struct command nodes_show_command = {
    .name = "node show",
    .summary = "Show a node",
    .usage = "NODE [OPTION...]",
    .description = "Shows a node. -o yaml prints all its fields.",
    .arguments = {1, 1},
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/nodes/{}", .columns = &node_columns},
};

/* ------------------------------------------------------------------ drain, rm */

static const struct cli_option drain_options[] = {
    {"deadline", 0, OPTION_DURATION(&options.deadline_ms),
     "Empty the node within this time, regardless of jobs, availability budgets and stop timeouts"},
    {"force", 0, OPTION_FLAG(&options.force),
     "Stop all children at once, even those that fit on no other node"},
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show what would happen to each child"},
    {"wait", 'w', OPTION_FLAG(&options.wait), "Wait until the node is empty (default)"},
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Do not wait for completion"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait (default: 5m, plus the deadline)"},
    {0},
};

static void add_step_row(struct table *table, const void *item)
{
    const Brood__DrainStep *step = item;
    table_add(table, step->name);
    table_add(table, ENUM_TEXT(step, action));
    table_add(table, step->waits_for);
    table_add(table, step->reason);
}

static const struct columns drain_columns = {
    .type = &brood__drain_step__descriptor,
    .headings = {"NAME", "ACTION", "WAITS FOR", "REASON"},
    .add_row = add_step_row,
};

static int show_drain_plan(struct api *api, const char *node, const char *body)
{
    g_auto(api_response) response = {0};
    api_call(api, "POST", "/v1/nodes/{}/drain?dry_run", node, body, &response);
    message_autofree Brood__DrainPlan *plan = api_decode(&response, &brood__drain_plan__descriptor);
    if (plan == NULL) return api_fail(&response);
    if (plan->data_left_behind != NULL) fprintf(stderr, "%s\n", plan->data_left_behind);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else if (global_options.output != OUTPUT_NAME)
        show_rows(&drain_columns, plan->steps, plan->n_steps);
    else
        EACH_REPEATED (const Brood__DrainStep, step, plan, steps)
            puts(step->name);
    if (!plan->blocked) return EXIT_DONE;
    fflush(stdout);
    return command_fail(
        EXIT_BLOCKED,
        "the drain would be blocked by children that wait for a peer or fit on no other node");
}

static void print_node(const char *name, struct api_response *response)
{
    message_autofree Brood__Node *node = api_decode(response, &brood__node__descriptor);
    const char *state = node != NULL ? node->state : NULL;
    show_outcome(name, response->body, text_or(state, "accepted"));
}

/* `response` holds the response to the drain request. With --no-wait, prints only the notes. */
static int await_drain(struct api *api, const char *name, struct api_response *response)
{
    message_autofree Brood__Node *node = api_decode(response, &brood__node__descriptor);
    if (node == NULL) return api_fail(response);
    struct wait wait = {.goal = GOAL_DRAINED,
                        .name = name,
                        .since = MIN(response->index, node->modify_index),
                        .deadline_ms = wait_deadline(options.no_wait ? 0 : options.timeout_ms)};
    g_auto(api_response) failure = {0};
    api_learn_servers(api);
    message_autofree Brood__Verdict *verdict = wait_verdict(api, &wait, &failure);
    if (verdict == NULL && !options.no_wait) return api_fail(&failure);
    g_autofree char *path = api_path("/v1/nodes/", name, "");
    if (!options.no_wait) wait_refresh(api, path, response);
    print_node(name, response);
    int exit_code = EXIT_DONE;
    if (!options.no_wait) exit_code = wait_report(verdict);
    if (exit_code == EXIT_BLOCKED || exit_code == EXIT_TIMED_OUT)
        fprintf(
            stderr,
            "The drain remains active and continues once this is resolved. Run 'brood node drain "
            "%s "
            "--force' to drain without waiting, or 'brood node uncordon %s' to cancel the drain\n",
            name, name);
    return exit_code;
}

static int run_drain(const struct invocation *call)
{
    struct api *api = call->api;
    const char *name = call->arguments[0];
    Brood__DrainRequest drain = BROOD__DRAIN_REQUEST__INIT;
    if (options.deadline_ms >= 0) MESSAGE_SET(&drain, deadline_ms, options.deadline_ms);
    MESSAGE_SET(&drain, force, options.force);
    g_autofree char *body = json_encode_text(&drain.base, NULL);
    if (options.dry_run) return show_drain_plan(api, name, body);
    g_auto(api_response) response = {0};
    if (!api_call(api, "POST", "/v1/nodes/{}/drain", name, body, &response))
        return api_fail(&response);
    return await_drain(api, name, &response);
}

const struct command drain_command = {
    .name = "node drain",
    .summary = "Move all children off a node",
    .usage = "NODE [OPTION...]",
    .description =
        "Moves all children off a node and places none there until 'brood node uncordon'.\n"
        "The replicas of a service move only as fast as its availability budget\n"
        "allows. A child that is bound to its data is stopped, and starts again after\n"
        "'brood node uncordon'. A running job is left to finish, unless --deadline\n"
        "expires first. A child that fits on no other node keeps running.\n\n"
        "The node is empty after exit code 0, 5 (a child now runs nowhere) and 11 (a\n"
        "child was killed). Code 13 means that the drain is blocked and children still\n"
        "run on the node. The code is 1 if the drain stopped a job. In each case the\n"
        "drain remains in effect.",
    .arguments = {1, 1},
    .options = {drain_options},
    .run = run_drain,
};

static const struct cli_option remove_options[] = {
    {"abandon-data", 0, OPTION_FLAG(&options.abandons_data),
     "Remove it even if it has the only copy of a child's files"},
    {0},
};

static int run_nodes_remove(const struct invocation *call)
{
    const char *name = call->arguments[0];
    g_auto(api_response) response = {0};
    const char *path = options.abandons_data ? "/v1/nodes/{}?abandon_data=true" : "/v1/nodes/{}";
    if (!api_call(call->api, "DELETE", path, name, NULL, &response)) return api_fail(&response);
    message_autofree Brood__NodeRemoval *removal =
        api_decode(&response, &brood__node_removal__descriptor);
    if (removal != NULL && removal->data_left_behind != NULL)
        fprintf(stderr, "%s\n", removal->data_left_behind);
    machine_print_remains(call->api, name);
    return show_action(name, "delete", "removed");
}

const struct command nodes_remove_command = {
    .name = "node rm",
    .summary = "Remove a node that is permanently gone",
    .usage = "NODE [OPTION...]",
    .description =
        "Removes a node that is lost or has left. If its agent starts again, it registers\n"
        "as a new node; on a secured cluster, it first needs a new certificate from\n"
        "'brood join'. See also 'brood machine rm'.",
    .arguments = {1, 1},
    .options = {remove_options},
    .run = run_nodes_remove,
};

/* ------------------------------------------------------------------ confirm-dead */

static const struct cli_option confirm_dead_options[] = {
    {"reason", 0, OPTION_TEXT(&options.reason, "TEXT"),
     "How you verified that the node is dead; recorded in the event"},
    {0},
};

static int confirm_dead(struct api *api, const char *name)
{
    Brood__ConfirmDeadRequest confirmation = BROOD__CONFIRM_DEAD_REQUEST__INIT;
    confirmation.by = (char *)g_get_user_name();
    confirmation.reason = options.reason;
    g_autofree char *body = json_encode_text(&confirmation.base, NULL);
    g_auto(api_response) response = {0};
    if (!api_call(api, "POST", "/v1/nodes/{}/confirm-dead", name, body, &response))
        return api_fail(&response);
    /* A witness that a recovered state has no record of is confirmed without a body. */
    return show_outcome(name, response.json != NULL ? response.body : "{}", "confirmed dead");
}

static int run_nodes_confirm_dead(const struct invocation *call)
{
    int first_failure = EXIT_DONE;
    for (int i = 0; i < call->count; i++) {
        int exit_code = confirm_dead(call->api, call->arguments[i]);
        if (first_failure == EXIT_DONE) first_failure = exit_code;
    }
    return first_failure;
}

const struct command nodes_confirm_dead_command = {
    .name = "node confirm-dead",
    .summary = "Confirm that nothing runs on an unreachable node",
    .usage = "NODE... [OPTION...]",
    .description = "Declares that no child is running on an unreachable or lost node, so that\n"
                   "its children start elsewhere at once. Check first that the machine is off:\n"
                   "if you are wrong, a child may run on two nodes at the same time.",
    .arguments = {1, UNLIMITED},
    .options = {confirm_dead_options},
    .run = run_nodes_confirm_dead,
};

/* ------------------------------------------------------------------ after a recovery */

static int patch_cluster(struct api *api, const Brood__ClusterPatch *patch, const char *subject,
                         const char *outcome)
{
    g_auto(api_response) response = {0};
    g_autoptr(cJSON) fields = json_encode_set_fields(&patch->base);
    g_autofree char *body = cJSON_PrintUnformatted(fields);
    const struct api_request request = {.method = "PATCH", .path = "/v1/cluster", .body = body};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    return show_outcome(subject, response.body, outcome);
}

static int run_nodes_confirm_list(const struct invocation *call)
{
    Brood__ClusterPatch patch = BROOD__CLUSTER_PATCH__INIT;
    MESSAGE_SET(&patch, confirm_nodes, true);
    return patch_cluster(call->api, &patch, "list of nodes", "confirmed");
}

const struct command nodes_confirm_list_command = {
    .name = "node confirm-list",
    .summary = "Confirm that a recovered cluster knows all nodes",
    .usage = "[OPTION...]",
    .description =
        "Lets a restored or recovered cluster start the children that it has not found\n"
        "running. Check first that every node is either listed by 'brood node ls' or off:\n"
        "if you are wrong, a child may run on two nodes at the same time.",
    .run = run_nodes_confirm_list,
};

static int run_nodes_stop_process(const struct invocation *call)
{
    Brood__ClusterPatch patch = BROOD__CLUSTER_PATCH__INIT;
    patch.stop_stray = (char *)call->arguments[0];
    return patch_cluster(call->api, &patch, patch.stop_stray, "stop requested");
}

const struct command nodes_stop_process_command = {
    .name = "node stop-process",
    .summary = "Stop a process that a recovered cluster does not know",
    .usage = "NAME [OPTION...]",
    .description = "Requests the stop of a child that was created after the backup from which the\n"
                   "cluster was recovered, and does not wait for it. 'brood status' lists such\n"
                   "processes. To keep one, apply its manifest instead.",
    .arguments = {1, 1},
    .run = run_nodes_stop_process,
};

/* ------------------------------------------------------------------ set */

static const struct cli_option set_options[] = {
    {"label", 0, OPTION_TEXTS(&options.labels, "KEY=VALUE"),
     "Node label (repeatable); replaces all labels except arch and os"},
    {"no-labels", 0, OPTION_FLAG(&options.no_labels), "Remove all labels except arch and os"},
    {"weight", 0, OPTION_NUMBER(&options.weight, "N"),
     "The node's share of children, relative to other nodes"},
    {0},
};

static int run_nodes_set(const struct invocation *call)
{
    bool sets_labels = options.labels != NULL || options.no_labels;
    if (!sets_labels && options.weight == NO_WEIGHT)
        return command_fail(EXIT_USAGE, "--label, --no-labels or --weight is required");
    if (options.labels != NULL && options.no_labels)
        return command_fail(EXIT_USAGE, "--label cannot be used with --no-labels");
    g_autoptr(cJSON) patch = cJSON_CreateObject();
    cJSON *labels = sets_labels ? cJSON_AddObjectToObject(patch, "labels") : NULL;
    for (char **label = options.labels; label != NULL && *label != NULL; label++) {
        g_auto(GStrv) pair = g_strsplit(*label, "=", 2);
        if (g_strv_length(pair) != 2)
            return command_fail(EXIT_USAGE, "--label: invalid label '%s': expected KEY=VALUE",
                                *label);
        cJSON_AddStringToObject(labels, pair[0], pair[1]);
    }
    if (options.weight != NO_WEIGHT) cJSON_AddNumberToObject(patch, "weight", options.weight);
    g_autofree char *body = cJSON_PrintUnformatted(patch);
    g_auto(api_response) response = {0};
    if (!api_call(call->api, "PATCH", "/v1/nodes/{}", call->arguments[0], body, &response))
        return api_fail(&response);
    print_node(call->arguments[0], &response);
    return EXIT_DONE;
}

const struct command nodes_set_command = {
    .name = "node set",
    .summary = "Change the labels or the weight of a node",
    .usage = "NODE [--label KEY=VALUE]... [--no-labels] [--weight N]",
    .description = "Changes the labels or the weight of a node. In a secured cluster, the --label\n"
                   "and --weight options of 'brood agent' apply only when the node first\n"
                   "registers.",
    .arguments = {1, 1},
    .options = {set_options},
    .run = run_nodes_set,
};

/* ------------------------------------------------------------------ cordon, uncordon */

static int run_cordon(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    if (!api_call(call->api, "POST", "/v1/nodes/{}/cordon", call->arguments[0], NULL, &response))
        return api_fail(&response);
    return show_outcome(call->arguments[0], response.body, "cordoned");
}

const struct command cordon_command = {
    .name = "node cordon",
    .summary = "Stop placing children on a node",
    .usage = "NODE",
    .description =
        "Stops placing new children on a node until 'brood node uncordon'. Children that\n"
        "are already on the node keep running.",
    .arguments = {1, 1},
    .run = run_cordon,
};

static int run_uncordon(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    api_call(call->api, "POST", "/v1/nodes/{}/uncordon", call->arguments[0], NULL, &response);
    message_autofree Brood__Node *node = api_decode(&response, &brood__node__descriptor);
    if (node == NULL) return api_fail(&response);
    int exit_code = show_outcome(call->arguments[0], response.body, "uncordoned");
    const char *state = text_or(node->state, "");
    if (!g_str_equal(state, "ready"))
        fprintf(stderr, "The node receives no children while its state is '%s'.\n", state);
    else if (!node->eligible)
        fprintf(stderr, "The node still receives no children: %s\n", node->reason);
    else if (global_options.output == OUTPUT_TABLE)
        puts("Children that were moved do not move back; run 'brood cluster rebalance' to spread "
             "them.");
    return exit_code;
}

const struct command uncordon_command = {
    .name = "node uncordon",
    .summary = "Place children on a node again",
    .usage = "NODE",
    .description =
        "Allows children to be placed on a node again. This ends a cordon, a drain, and\n"
        "the avoidance of a node after repeated failures.",
    .arguments = {1, 1},
    .run = run_uncordon,
};

/* ---------------------------------------------------------------- rebalance */

static const struct cli_option rebalance_options[] = {
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show the moves without making them"},
    {"policy", 0, OPTION_TEXT(&options.policy, "POLICY"),
     "Set the rebalance policy instead of rebalancing: on_request (default) or on_join"},
    {"wait", 'w', OPTION_FLAG(&options.wait), "Wait until the moves have ended"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms), "Maximum time to wait; implies --wait"},
    {0},
};

static void add_move_row(struct table *table, const void *item)
{
    const Brood__Move *move = item;
    table_add(table, move->name);
    table_add(table, move->from);
    table_add(table, move->to);
}

static const struct columns move_columns = {
    .type = &brood__move__descriptor,
    .headings = {"NAME", "FROM", "TO"},
    .add_row = add_move_row,
};

static void print_moves(const Brood__RebalancePlan *plan)
{
    if (plan->n_moves == 0) {
        puts(plan->complete ? "the nodes are balanced; nothing to move"
                            : "no moves found so far; not all children have been examined yet");
        return;
    }
    show_rows(&move_columns, plan->moves, plan->n_moves);
    if (!plan->complete) printf("… and more\n");
}

/* Returns false if the response cannot be decoded. */
static bool print_rebalance(struct api_response *response)
{
    if (global_options.output == OUTPUT_JSON) {
        show_json_text(response->body);
        return true;
    }
    if (options.policy != NULL) {
        message_autofree Brood__Cluster *cluster =
            api_decode(response, &brood__cluster__descriptor);
        if (cluster == NULL) return false;
        printf("rebalance: %s\n", ENUM_TEXT(cluster, rebalance));
        return true;
    }
    message_autofree Brood__RebalancePlan *plan =
        api_decode(response, &brood__rebalance_plan__descriptor);
    if (plan == NULL) return false;
    if (output_is_for_people()) print_moves(plan);
    else
        EACH_REPEATED (const Brood__Move, move, plan, moves)
            puts(name_of(move));
    return true;
}

static int run_rebalance(const struct invocation *call)
{
    bool waits = options.wait || options.timeout_ms >= 0;
    if (waits && options.policy != NULL)
        return command_fail(EXIT_USAGE, "--policy cannot be used with --wait or --timeout");
    if (options.policy != NULL && strcmp(options.policy, "on_join") != 0 &&
        strcmp(options.policy, "on_request") != 0) {
        return command_fail(EXIT_USAGE, "--policy must be on_request or on_join");
    }
    g_autofree char *body =
        options.policy == NULL ? NULL : g_strdup_printf("{\"rebalance\":\"%s\"}", options.policy);
    const char *dry = options.dry_run ? "?dry_run" : "";
    g_autofree char *path = g_strconcat(body == NULL ? "/v1/rebalance" : "/v1/cluster", dry, NULL);
    struct api_request request = {
        .method = body == NULL ? "POST" : "PATCH", .path = path, .body = body};
    g_auto(api_response) response = {0};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    if (!print_rebalance(&response)) return api_fail(&response);
    if (!waits || options.dry_run) return EXIT_DONE;
    api_learn_servers(call->api);
    fflush(stdout);
    struct wait wait = {.goal = GOAL_REBALANCED,
                        .since = response.index,
                        .deadline_ms = wait_deadline(options.timeout_ms)};
    return wait_await(call->api, &wait);
}

const struct command rebalance_command = {
    .name = "cluster rebalance",
    .summary = "Spread children evenly across the nodes",
    .usage = "[OPTION...]",
    .description =
        "Moves children, a few at a time, until each node's share matches its weight and\n"
        "each child with the 'ring' strategy is on the node it hashes to. The replicas of\n"
        "a service are spread over zones and nodes first. Placement constraints and\n"
        "availability budgets are always respected.\n\n"
        "  brood cluster rebalance --dry-run",
    .options = {rebalance_options},
    .run = run_rebalance,
};
