#include "tests/simulation/workload.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/http.h"
#include "tests/simulation/node.h"
#include "tests/simulation/process_behaviour.h"
#include "tests/simulation/rollouts.h"
#include "tests/simulation/scheduled_jobs.h"
#include "tests/simulation/server.h"
#include <string.h>

#define REQUEST_TIMEOUT (12 * SECOND)
#define PAUSE (300 * MILLISECOND)
#define TRIES_MAX 400

static struct {
    struct workload_options options;
    unsigned next_job;
    unsigned open; /* submissions that are still being tried */
} workload;

/* One command, repeated until its outcome is known. */
struct submission {
    gatomicrefcount references;
    char *text;
    Brood__Command *command;
    unsigned tries_left, try_number; /* answers to earlier attempts are ignored */
    bool known;
    void (*on_result)(void *data, enum fault_code fault);
    void *data;
};

struct attempt {
    struct submission *submission;
    unsigned number;
};

static void submission_unref(struct submission *submission)
{
    if (!g_atomic_ref_count_dec(&submission->references)) return;
    brood__command__free_unpacked(submission->command, NULL);
    g_free(submission->text);
    g_free(submission);
}

static void attempt_free(void *data)
{
    struct attempt *attempt = data;
    submission_unref(attempt->submission);
    g_free(attempt);
}

static struct attempt *attempt_new(struct submission *submission)
{
    struct attempt *attempt = g_new(struct attempt, 1);
    g_atomic_ref_count_inc(&submission->references);
    *attempt = (struct attempt){submission, submission->try_number};
    return attempt;
}

static void try_submission(struct submission *submission);

static void try_again(void *data)
{
    struct attempt *attempt = data;
    if (!attempt->submission->known && attempt->number == attempt->submission->try_number) {
        coverage_count(COVERED_OPERATOR_REPEATED);
        try_submission(attempt->submission);
    }
    attempt_free(attempt);
}

static void try_later(struct submission *submission)
{
    submission->try_number++;
    if (submission->tries_left == 0) {
        workload.open--;
        return;
    }
    world_in(PAUSE + random_below(RANDOM_WORKLOAD, PAUSE), NULL, try_again, attempt_free,
             attempt_new(submission));
}

static void conclude(struct submission *submission, const struct response *response)
{
    submission->known = true;
    workload.open--;
    trace("operator: %s -> %s at %" G_GUINT64_FORMAT, submission->text,
          response->fault == FAULT_NONE ? "done" : fault_code_name(response->fault),
          response->index);
    if (response->fault == FAULT_NONE) {
        coverage_count(COVERED_OPERATOR_ACKNOWLEDGED);
        checks_acknowledged(response->index);
    }
    /* A name that nobody else uses, with an Idempotency-Key. */
    if (submission->command->idempotency_key != NULL && response->fault == FAULT_EXISTS)
        world_fail("%s was asked for once, and the answer is that it exists already",
                   submission->text);
    if (submission->on_result != NULL) submission->on_result(submission->data, response->fault);
}

/* The store has changed since the command's object was uploaded. The real sender begins again with
 * a new upload, because the same command would always be refused. */
static bool has_stale_object(const Brood__Command *command, const struct response *response)
{
    bool has_object = command->kind_case == BROOD__COMMAND__KIND_MERGE_LINKS ||
                      command->kind_case == BROOD__COMMAND__KIND_REPLACE_FILES;
    return has_object && response->fault == FAULT_UNAVAILABLE && response->index != 0;
}

static void on_response(void *data, const struct response *response)
{
    struct attempt *attempt = data;
    struct submission *submission = attempt->submission;
    if (!submission->known && attempt->number == submission->try_number) {
        bool nothing_happened = response->status == 0 || response->fault == FAULT_NO_LEADER ||
                                response->fault == FAULT_UNAVAILABLE;
        if (has_stale_object(submission->command, response)) {
            conclude(submission, response);
        } else if (nothing_happened || response->fault == FAULT_UNKNOWN_OUTCOME) {
            if (!nothing_happened) coverage_count(COVERED_OPERATOR_UNKNOWN);
            try_later(submission);
        } else {
            conclude(submission, response);
        }
    }
    attempt_free(attempt);
}

static void on_timeout(void *data)
{
    struct attempt *attempt = data;
    if (!attempt->submission->known && attempt->number == attempt->submission->try_number) {
        coverage_count(COVERED_OPERATOR_UNKNOWN);
        try_later(attempt->submission);
    }
    attempt_free(attempt);
}

static void try_submission(struct submission *submission)
{
    struct request *request = g_new0(struct request, 1);
    submission->tries_left--;
    request->command_size = brood__command__get_packed_size(submission->command);
    request->command = g_malloc(MAX(request->command_size, 1));
    brood__command__pack(submission->command, request->command);
    request->from = workload.options.network;
    request->responded = on_response;
    request->lost = attempt_free;
    request->data = attempt_new(submission);
    world_in(REQUEST_TIMEOUT, NULL, on_timeout, attempt_free, attempt_new(submission));
    http_send(request, 1 + (unsigned)random_below(RANDOM_WORKLOAD, servers_count()));
}

static char *describe(const Brood__Command *command)
{
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_PUT_CHILD:
        return g_strdup_printf("%s %s", command->put_child->create_only ? "start" : "put",
                               command->put_child->spec->name);
    case BROOD__COMMAND__KIND_CHILD_REQUEST:
        return g_strdup_printf(
            "%s %s %s",
            json_enum_name(&brood__child_request__kind__descriptor, command->child_request->kind),
            command->child_request->name,
            command->child_request->node != NULL ? command->child_request->node : "");
    case BROOD__COMMAND__KIND_PUT_SUPERVISOR:
        return g_strdup_printf("put application %s", command->put_supervisor->spec->name);
    case BROOD__COMMAND__KIND_PUT_CLUSTER:
        return json_encode_text(&command->put_cluster->base, NULL);
    case BROOD__COMMAND__KIND_APPLY_MANIFEST:
    case BROOD__COMMAND__KIND_ROLLOUT_REQUEST:
    case BROOD__COMMAND__KIND_INBOX_REQUEST:
    case BROOD__COMMAND__KIND_KEY_REQUEST:
    case BROOD__COMMAND__KIND_MERGE_LINKS:
    case BROOD__COMMAND__KIND_REPLACE_FILES:
    case BROOD__COMMAND__KIND_REVIEW_FILES:
    case BROOD__COMMAND__KIND_WORKLOAD_REQUEST: return g_strdup(command->idempotency_key);
    default:
        return g_strdup_printf(
            "%s %s",
            json_enum_name(&brood__node_change__kind__descriptor, command->node_change->kind),
            command->node_change->name);
    }
}

static void submit(Brood__Command *command, unsigned tries,
                   void (*on_result)(void *data, enum fault_code fault), void *data)
{
    struct submission *submission = g_new0(struct submission, 1);
    g_atomic_ref_count_init(&submission->references);
    submission->command = command;
    submission->tries_left = tries;
    submission->text = describe(command);
    submission->on_result = on_result;
    submission->data = data;
    workload.open++;
    try_submission(submission);
    submission_unref(submission);
}

void workload_submit(Brood__Command *command, void (*on_result)(void *data, enum fault_code fault),
                     void *data)
{
    submit(command, TRIES_MAX, on_result, data);
}

bool workload_is_idle(void)
{
    return workload.open == 0;
}

/* ---- commands */

static Brood__Command *command_new(Brood__Command__KindCase kind)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = kind;
    return command;
}

Brood__Command *workload_put(const char *name, const char *json, bool create_only)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__ChildSpec *spec = (Brood__ChildSpec *)json_decode_text(&brood__child_spec__descriptor,
                                                                  json, strlen(json), &fault);
    if (spec != NULL && spec->name == NULL) spec->name = g_strdup(name);
    if (spec == NULL || !spec_check(spec, "", &fault))
        g_error("%s: %s %s", json, fault.field, fault.detail);
    spec_canonicalise(spec);
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_CHILD);
    command->put_child = g_new(Brood__PutChild, 1);
    brood__put_child__init(command->put_child);
    command->put_child->spec = spec;
    command->put_child->has_create_only = create_only;
    command->put_child->create_only = create_only;
    if (create_only) command->idempotency_key = g_strdup_printf("key-%s", name);
    return command;
}

Brood__Command *workload_supervisor(const char *name, const char *json)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__ApplicationSettings *spec = (Brood__ApplicationSettings *)json_decode_text(
        &brood__application_settings__descriptor, json, strlen(json), &fault);
    if (spec != NULL && spec->name == NULL) spec->name = g_strdup(name);
    if (spec == NULL || !supervisor_check(spec, "", &fault))
        g_error("%s: %s %s", json, fault.field, fault.detail);
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_SUPERVISOR);
    command->put_supervisor = g_new(Brood__PutSupervisor, 1);
    brood__put_supervisor__init(command->put_supervisor);
    command->put_supervisor->spec = spec;
    return command;
}

Brood__Command *workload_child(const char *name, Brood__ChildRequest__Kind kind, const char *node)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_CHILD_REQUEST);
    command->child_request = g_new(Brood__ChildRequest, 1);
    brood__child_request__init(command->child_request);
    command->child_request->name = g_strdup(name);
    command->child_request->kind = kind;
    command->child_request->node = g_strdup(node);
    return command;
}

Brood__Command *workload_node(const char *name, Brood__NodeChange__Kind kind)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_NODE_CHANGE);
    command->node_change = g_new(Brood__NodeChange, 1);
    brood__node_change__init(command->node_change);
    command->node_change->name = g_strdup(name);
    command->node_change->kind = kind;
    return command;
}

char *workload_network_of(int64_t lease_ms)
{
    return g_strdup_printf("203.0.%u.0/24", (unsigned)(lease_ms % 256));
}

static void set_lease(Brood__PutCluster *put, int64_t lease_ms)
{
    MESSAGE_SET(put, lease_ms, lease_ms);
    put->settings = message_new(&brood__server_settings__descriptor);
    MESSAGE_SET(put->settings, sets_node_networks, true);
    MESSAGE_APPEND(put->settings, node_networks, workload_network_of(lease_ms));
}

Brood__Command *workload_setting(const char *setting, int64_t value_ms)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_CLUSTER);
    Brood__PutCluster *put = command->put_cluster = message_new(&brood__put_cluster__descriptor);
    if (strcmp(setting, "lease") == 0) set_lease(put, value_ms);
    else if (strcmp(setting, "max-outage") == 0) MESSAGE_SET(put, max_outage_ms, value_ms);
    else if (strcmp(setting, "maintenance") == 0) MESSAGE_SET(put, maintenance_ms, value_ms);
    else if (strcmp(setting, "node-retention") == 0) MESSAGE_SET(put, node_retention_ms, value_ms);
    else g_error("there is no setting '%s'", setting);
    return command;
}

void workload_confirm_dead(const char *name)
{
    const struct server *leader = servers_leader();
    const struct node_record *node = leader != NULL ? state_node(server_state(leader), name) : NULL;
    if (node == NULL) return;
    Brood__Command *command = workload_node(name, BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD);
    MESSAGE_SET(command->node_change, session, node->session);
    submit(command, 1, NULL, NULL);
}

/* ---- random commands */

/* A child's name decides its supervisor. */
static const struct {
    const char *name, *json; /* NULL: it is there already */
} supervisors[] = {
    {"default", NULL},
    {"default", NULL},
    {"all", "{\"strategy\":\"one_for_all\"}"},
    {"rest", "{\"strategy\":\"rest_for_one\",\"max_restarts\":4,\"max_seconds\":60,"
             "\"on_limit\":\"stop_all\"}"},
    {"counted", "{\"max_restarts\":3,\"max_seconds\":60}"},
};

static void submit_supervisors(void)
{
    for (size_t i = 0; i < G_N_ELEMENTS(supervisors); i++) {
        if (supervisors[i].json == NULL) continue;
        workload_submit(workload_supervisor(supervisors[i].name, supervisors[i].json), NULL, NULL);
    }
}

/* The fields that affect placement and stops, for g_free. Limits, paths and targets are only for
 * supervisors without an order, in which a pending child holds up no other. A target has a lower
 * number, so there is no cycle. */
static char *draw_placement(const char *name, const char *application)
{
    GString *text = g_string_new(NULL);
    bool may_wait = strcmp(application, "all") != 0 && strcmp(application, "rest") != 0;
    uint64_t name_hash = random_of(name),
             number = g_ascii_strtoull(strchr(name, '-') + 1, NULL, 10);
    if (may_wait && name_hash / 307 % 2 == 0)
        g_string_append_printf(text, "\"limits\":{\"memory_bytes\":%" G_GUINT64_FORMAT "},",
                               random_between(RANDOM_WORKLOAD, 1, 3) << 30);
    static const char *const paths[] = {"db", "db/wal", "db/${BROOD_NAME}"};
    if (may_wait && world_has_state_paths())
        g_string_append_printf(text, "\"directories\":[{\"type\":\"state\",\"path\":\"%s\"%s}],",
                               paths[name_hash / 809 % G_N_ELEMENTS(paths)],
                               name_hash / 907 % 3 == 0 ? ",\"shared\":true" : "");
    if (name_hash / 601 % 2 == 0) /* these may form cycles */
        g_string_append_printf(text, "\"stop_before\":[\"web-%u\"],",
                               (unsigned)(name_hash / 701 % 4));
    const char *files = name_hash / 1009 % 4 == 0 ? "local" : "disposable";
    if (name_hash / 1009 % 4 == 1 && !world_has_state_paths()) files = "saved";
    g_string_append_printf(
        text, "\"files\":\"%s\",%s\"placement\":{", files,
        g_str_equal(files, "saved") ? "\"saves\":{\"interval_ms\":3000,\"keep_ms\":20000}," : "");
    if (may_wait && name_hash / 401 % 3 == 0 && number > 0)
        g_string_append_printf(text, "\"same_node_as\":\"web-%u\"",
                               (unsigned)random_below(RANDOM_WORKLOAD, MIN(number, 3)));
    return g_string_free(g_string_append_c(text, '}'), FALSE);
}

static char *draw_spec(const char *name)
{
    uint64_t name_hash = random_of(name);
    static const char *const restarts[] = {"permanent", "permanent", "permanent", "transient",
                                           "temporary"};
    static const int shutdowns[] = {0, 300, 2000, 5000, -1};
    int shutdown_ms = shutdowns[name_hash / 17 % 5];
    /* A child that ignores SIGTERM needs a finite shutdown_ms, or it would never stop. */
    if (process_behaviour(name, 0, 0).ignores_sigterm) shutdown_ms = MAX(shutdown_ms, 0);
    const char *application = supervisors[name_hash / 29 % G_N_ELEMENTS(supervisors)].name;
    g_autofree char *placement = draw_placement(name, application);
    const char *restart = restarts[name_hash / 3 % 5];
    /* In a gentle world no agent may end a process on its own. */
    bool is_limited =
        strcmp(restart, "temporary") == 0 && name_hash / 307 % 2 == 0 && !workload.options.gentle;
    return g_strdup_printf(
        "{%s%s,\"name\":\"%s\",\"application\":\"%s\",\"command\":[\"%s\",\"%" G_GUINT64_FORMAT
        "\"],"
        "\"restart\":\"%s\",\"shutdown_ms\":%d,\"partition\":\"%s\",\"retain_ms\":20000,"
        "\"channel\":%s,\"handoff_timeout_ms\":1000,"
        "\"backoff\":{\"max_ms\":%d},"
        "\"restart_limit\":{\"max\":%u,\"within_ms\":30000}}",
        is_limited ? "\"retries\":2,\"time_limit_ms\":8000," : "", placement, name, application,
        random_below(RANDOM_WORKLOAD, 12) == 0 ? "/no/such" : "/bin/work",
        random_below(RANDOM_WORKLOAD, 3), restart, shutdown_ms,
        name_hash / 101 % 6 == 0    ? "hold"
        : process_may_overlap(name) ? "overlap"
        : name_hash / 503 % 4 == 0  ? "fence"
                                    : "auto",
        name_hash / 211 % 2 == 0 ? "true" : "false", name_hash / 13 % 2 == 0 ? 700 : 30000,
        2 + (unsigned)(name_hash / 7 % 3));
}

/* An external name; it is refreshed only when it happens to be drawn again. */
static Brood__Command *draw_name(void)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_NAME);
    Brood__PutName *put = command->put_name = g_new(Brood__PutName, 1);
    brood__put_name__init(put);
    put->name = g_strdup_printf("outside-%u", (unsigned)random_below(RANDOM_WORKLOAD, 3));
    put->spec = g_new(Brood__NameSpec, 1);
    brood__name_spec__init(put->spec);
    put->spec->address = g_strdup("10.0.0.9");
    put->spec->has_ttl_ms = true;
    put->spec->ttl_ms = 1000 + (int64_t)random_below(RANDOM_WORKLOAD, 30000);
    return command;
}

static void draw_submission(void)
{
    g_autofree char *name =
        g_strdup_printf("web-%u", (unsigned)random_below(RANDOM_WORKLOAD, workload.options.names));
    g_autofree char *node =
        g_strdup_printf("n%u", 1 + (unsigned)random_below(RANDOM_WORKLOAD, nodes_count()));
    g_autofree char *job = NULL;
    uint64_t choice = random_below(RANDOM_WORKLOAD, 100);
    if (choice < 12) job = g_strdup_printf("job-%u", workload.next_job++);
    g_autofree char *spec = draw_spec(job != NULL ? job : name);
    Brood__Command *command;
    if (job != NULL) {
        command = workload_put(job, spec, true);
    } else if (choice < 40) {
        command = workload_put(name, spec, false);
    } else if (choice < 52) {
        command = workload_child(name, BROOD__CHILD_REQUEST__KIND__STOP, NULL);
    } else if (choice < 66) {
        command = workload_child(name, BROOD__CHILD_REQUEST__KIND__START, NULL);
    } else if (choice < 73) {
        command = workload_child(name, BROOD__CHILD_REQUEST__KIND__RESTART, NULL);
    } else if (choice < 85) {
        command =
            workload_child(name, BROOD__CHILD_REQUEST__KIND__MOVE, choice % 2 == 0 ? node : NULL);
        MESSAGE_SET(command->child_request, rebind, choice % 3 != 0);
    } else if (choice < 92) {
        command = workload_child(name, BROOD__CHILD_REQUEST__KIND__REMOVE, NULL);
    } else if (choice < 98) {
        command = workload_node(node, choice < 95 ? BROOD__NODE_CHANGE__KIND__DRAIN
                                                  : BROOD__NODE_CHANGE__KIND__UNCORDON);
    } else if (choice < 99) {
        command = command_new(BROOD__COMMAND__KIND_REBALANCE);
        command->rebalance = g_new(Brood__Rebalance, 1);
        brood__rebalance__init(command->rebalance);
    } else {
        command = draw_name();
    }
    workload_submit(command, NULL, NULL);
}

static void submit_more(void *data)
{
    (void)data;
    if (world_now() >= workload.options.until) return;
    draw_submission();
    world_in(random_below(RANDOM_WORKLOAD, 2 * workload.options.gap) + MILLISECOND, NULL,
             submit_more, NULL, NULL);
}

static Brood__Command *draw_setting(void)
{
    int64_t lease_ms = workload.options.lease_ms;
    int64_t least_ms = workload.options.gentle ? lease_ms : MAX(lease_ms / 2, LIMIT_LEASE_MIN_MS);
    int64_t leases_ms = lease_ms * (int64_t)random_between(RANDOM_WORKLOAD, 1, 6);
    switch (random_below(RANDOM_WORKLOAD, 12)) {
    case 0: return workload_setting("max-outage", 0);
    case 1: return workload_setting("max-outage", leases_ms);
    case 2:
    case 3: {
        Brood__Command *command = workload_setting("max-outage", LIMIT_OUTAGE_DEFAULT_MS);
        MESSAGE_SET(command->put_cluster, retention_ms, leases_ms);
        MESSAGE_SET(command->put_cluster, node_retention_ms,
                    MAX(leases_ms / 6, LIMIT_RETENTION_MIN_MS));
        return command;
    }
    case 4:
    case 5: return workload_setting("maintenance", leases_ms);
    case 6: return workload_setting("maintenance", 0);
    default:
        return workload_setting(
            "lease",
            (int64_t)random_between(RANDOM_WORKLOAD, (uint64_t)least_ms, 3 * (uint64_t)lease_ms));
    }
}

/* Every three leases on average. */
static void change_settings(void *data)
{
    (void)data;
    if (world_now() >= workload.options.until) return;
    workload_submit(draw_setting(), NULL, NULL);
    world_in(random_below(RANDOM_WORKLOAD, 6 * (moment)workload.options.lease_ms * MILLISECOND),
             NULL, change_settings, NULL, NULL);
}

void workload_open(const struct workload_options *options)
{
    memset(&workload, 0, sizeof workload);
    workload.options = *options;
    rollouts_open();
}

void workload_begin(void)
{
    submit_supervisors();
    if (world_seed() % 3 == 1) rollouts_begin(workload.options.until, 0);
    else if (world_seed() % 6 == 5 && !workload.options.gentle)
        rollouts_begin(workload.options.until, (moment)workload.options.lease_ms * MILLISECOND);
    if (world_seed() % 5 == 2) scheduled_jobs_begin(workload.options.until);
    world_in(3 * SECOND, NULL, submit_more, NULL, NULL);
    if (world_seed() / 3 % 3 != 0) world_in(3 * SECOND, NULL, change_settings, NULL, NULL);
}
