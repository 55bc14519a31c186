#include "tests/simulation/rollouts.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/simulation/faults.h"
#include "tests/simulation/node.h"
#include "tests/simulation/rollout_checks.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"
#include <string.h>

#define SERVICE_ON_DEMAND "room"
#define COUNT_MAX 5
#define STABLE_MS 700
#define GAP (4 * SECOND) /* between two requests, on average */

#define SERVICE_REQUEST(kind) BROOD__WORKLOAD_REQUEST__KIND__##kind
#define ROLLOUT_REQUEST(kind) BROOD__ROLLOUT_REQUEST__KIND__##kind

static struct {
    moment until; /* 0: this world has no services */
    bool has_per_node, has_channel, has_workers, has_members;
    /* Not 0: in this world, every second release takes down the machines that it starts on. */
    moment deadly_lease;
    moment down_until[NODES_MAX + 1];
    unsigned releases, requests;
    bool release_is_broken; /* the newest one */
    char manifest[2048];    /* of the newest apply, without its commit and its first brace */
} rollouts;

void rollouts_open(void)
{
    memset(&rollouts, 0, sizeof rollouts);
}

static bool is_deadly(unsigned release)
{
    return rollouts.deadly_lease != 0 && release % 2 == 0;
}

static unsigned draw(unsigned limit)
{
    return (unsigned)random_below(RANDOM_WORKLOAD, limit);
}

/* The key makes a repeated request harmless, and names it in the trace. */
static void G_GNUC_PRINTF(2, 3) set_key(Brood__Command *command, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    command->idempotency_key = g_strdup_printf("#%u %s", ++rollouts.requests, text);
}

/* ---- releases */

/* The field "update" with a comma, or "". For g_free. */
static char *draw_update(void)
{
    static const char *const reactions[] = {"rollback", "rollback", "rollback", "pause",
                                            "continue"};
    if (draw(5) == 0) return g_strdup("");
    unsigned max_parallel = draw(3) == 0 ? 2 : 1, max_failures = draw(2) == 0 ? 1 : 3;
    const char *reaction = reactions[draw(G_N_ELEMENTS(reactions))];
    unsigned canary = strcmp(reaction, "continue") != 0 && draw(3) == 0 ? 1 + draw(2) : 0;
    int stable_ms =
        is_deadly(rollouts.releases) ? (int)(rollouts.deadly_lease / MILLISECOND) : STABLE_MS;
    return g_strdup_printf(
        "'update':{'max_parallel':%u,'stable_ms':%d,'deadline_ms':30000,"
        "'max_failures':%u,'on_failure':'%s','canary':%u,'start_first':%s},",
        max_parallel, stable_ms, max_failures, reaction, canary,
        draw(4) == 0 && !rollouts.has_members && !world_has_state_paths() ? "true" : "false");
}

/* Replicas with the same state directory need a node each. */
static unsigned limit_count(unsigned count)
{
    return world_has_state_paths() ? MIN(count, nodes_count()) : count;
}

static void append_entry(GString *text, const char *name, const char *count)
{
    /* With two entries, the release then has two policies. */
    bool has_own = strcmp(name, SERVICE_PER_NODE) == 0 && rollouts.releases % 2 == 0;
    bool fits_nowhere = rollouts.release_is_broken && rollouts.releases % 3 == 0;
    g_string_append_printf(text,
                           "{'name':'%s','count':%s,%s'shutdown_ms':1000,'channel':%s,"
                           "'reload':{'signal':'SIGHUP','settle_ms':500},"
                           "'handoff_timeout_ms':1000,'command':['%s','%u']%s",
                           name, count, has_own ? "'update':{'stable_ms':1200}," : "",
                           rollouts.has_channel ? "true" : "false",
                           rollouts.release_is_broken ? "/no/such" : "/bin/work", rollouts.releases,
                           fits_nowhere ? ",'limits':{'memory_bytes':8589934592}" : "");
    if (rollouts.releases % 4 != 3)
        g_string_append_printf(text, ",'secrets':{'TOKEN':'%u'}", rollouts.requests / 4);
    if (strcmp(name, SERVICE_ON_DEMAND) == 0)
        g_string_append_printf(text, ",'on_demand':{'idle_ms':3000,'wait_for_sleep_ms':%u}",
                               rollouts.releases % 3 * 2000);
    if (strcmp(name, SERVICE_ON_DEMAND) == 0 && world_has_artifacts()) {
        g_autofree char *version = g_strdup_printf("%u", rollouts.releases / 2);
        bool is_damaged = rollouts.release_is_broken && rollouts.releases % 2 == 0;
        g_string_append_printf(text, ",'artifacts':[{'text':'%s','to':'file'}]",
                               is_damaged ? DAMAGED_ARTIFACT : version);
    }
    if (world_has_state_paths())
        g_string_append_printf(text, ",'directories':[{'type':'state','path':'%s'}]",
                               strcmp(name, SERVICE_ON_DEMAND) == 0 ? "${BROOD_NAME}" : name);
    if (world_has_state_paths() || rollouts.has_members)
        g_string_append_printf(text, ",'files':'%s'",
                               rollouts.has_members ? "local" : "disposable");
    g_string_append_c(text, '}');
}

Brood__Command *rollouts_apply_command(char *text)
{
    cJSON *json = cJSON_Parse(g_strdelimit(text, "'", '"'));
    Brood__ApplyManifest apply = BROOD__APPLY_MANIFEST__INIT;
    struct manifest manifest;
    struct fault fault;
    if (!manifest_from_json(json, &manifest, &fault)) g_error("%s", fault.detail);
    manifest_to_command(&manifest, &apply);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_APPLY_MANIFEST;
    command->apply_manifest = message_copy(&apply.base);
    manifest_clear(&manifest);
    cJSON_Delete(json);
    return command;
}

/* The number of the program is the beginning of the commit: see release_checks.c. */
static Brood__Command *commit_command(void)
{
    g_autofree char *text = g_strdup_printf("{'git_sha':'%uc%u',%s", rollouts.releases,
                                            rollouts.requests, rollouts.manifest);
    return rollouts_apply_command(text);
}

static Brood__Command *commit_only_command(void)
{
    Brood__Command *command = commit_command();
    set_key(command, "apply release %u with another commit", rollouts.releases);
    return command;
}

/* Mostly a new release; otherwise the last one again, with another count and policy. */
static Brood__Command *draw_apply(void)
{
    if (rollouts.releases == 0 || draw(6) != 0)
        rollouts.release_is_broken = rollouts.releases++ > 0 && draw(6) == 0;
    g_autofree char *update = draw_update();
    g_autofree char *count =
        g_strdup_printf("%u", limit_count(draw(2) == 0 ? 4 : 2 + draw(COUNT_MAX - 1)));
    g_autoptr(GString) text = g_string_new(NULL);
    g_string_printf(text, "'application':'app','message':'%u',%s'children':[", rollouts.releases,
                    update);
    append_entry(text, SERVICE_COUNTED, count);
    if (rollouts.has_per_node)
        append_entry(g_string_append_c(text, ','), SERVICE_PER_NODE, "'" COUNT_PER_NODE_TEXT "'");
    if (rollouts.has_workers && strstr(update, "'start_first':true") == NULL)
        append_entry(g_string_append_c(text, ','), SERVICE_ON_DEMAND, "'" COUNT_ON_DEMAND_TEXT "'");
    g_string_append(text, "]}");
    g_assert(text->len < sizeof rollouts.manifest);
    g_strlcpy(rollouts.manifest, text->str, sizeof rollouts.manifest);
    Brood__Command *command = commit_command();
    set_key(command, "apply %srelease %u, count %s %s", rollouts.release_is_broken ? "broken " : "",
            rollouts.releases, count, update);
    return command;
}

/* ---- requests for services and rollouts */

static Brood__Pace *draw_pace(void)
{
    if (draw(6) != 0) return NULL;
    Brood__Pace *pace = message_new(&brood__pace__descriptor);
    MESSAGE_SET(pace, max_parallel, draw(3));
    if (draw(2) == 0) MESSAGE_SET(pace, stable_ms, 0);
    return pace;
}

static Brood__ChildSpec *secret_spec(const char *name, uint64_t value)
{
    g_autofree char *json = g_strdup_printf(
        "{\"name\":\"%s\",\"secrets\":{\"TOKEN\":\"%" G_GUINT64_FORMAT "\"}}", name, value);
    return (Brood__ChildSpec *)json_decode_text(&brood__child_spec__descriptor, json, strlen(json),
                                                &(struct fault){0});
}

/* `number` is the count or the secret. Takes ownership
 * of `pace`. */
static Brood__Command *service_command(const char *name, Brood__WorkloadRequest__Kind kind,
                                       uint64_t number, Brood__Pace *pace)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    Brood__WorkloadRequest *request = message_new(&brood__workload_request__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_WORKLOAD_REQUEST;
    command->workload_request = request;
    MESSAGE_APPEND(request, names, g_strdup(name));
    request->kind = kind;
    request->pace = pace;
    if (kind == SERVICE_REQUEST(SCALE)) MESSAGE_SET(request, count, (uint32_t)number);
    if (kind == SERVICE_REQUEST(SECRETS)) {
        request->spec = secret_spec(name, number);
        MESSAGE_SET(request, force, number % 3 == 0);
    }
    set_key(command, "%s %s %" G_GUINT64_FORMAT "%s",
            json_enum_name(&brood__workload_request__kind__descriptor, kind), name, number,
            pace != NULL ? " with a pace" : "");
    return command;
}

/* For both services, by their names or as their application. Takes ownership of `pace`. */
static Brood__Command *draw_request_for_several(Brood__Pace *pace)
{
    Brood__WorkloadRequest__Kind kind =
        draw(3) == 0 ? SERVICE_REQUEST(RELOAD) : SERVICE_REQUEST(RESTART);
    Brood__Command *command = service_command(SERVICE_COUNTED, kind, 0, pace);
    Brood__WorkloadRequest *request = command->workload_request;
    g_autofree char *key = command->idempotency_key;
    bool is_by_name = draw(2) == 0;
    if (is_by_name) MESSAGE_APPEND(request, names, g_strdup(SERVICE_PER_NODE));
    else MESSAGE_APPEND(request, applications, g_strdup("app"));
    command->idempotency_key =
        g_strconcat(key, ", and ", is_by_name ? SERVICE_PER_NODE : "app", NULL);
    return command;
}

/* `to` is 0 for the default target, and `only` may be NULL. Takes ownership of `pace`. */
static Brood__Command *rollback_command(const char *name, uint64_t to, const char *only,
                                        Brood__Pace *pace)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    Brood__RolloutRequest *request = message_new(&brood__rollout_request__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_ROLLOUT_REQUEST;
    command->rollout_request = request;
    request->kind = ROLLOUT_REQUEST(ROLLBACK);
    request->application = g_strdup(name);
    request->pace = pace;
    if (to != 0) MESSAGE_SET(request, to, to);
    if (only != NULL) MESSAGE_APPEND(request, only, g_strdup(only));
    set_key(command, "rollback %s to %" G_GUINT64_FORMAT "%s%s", name, to,
            only != NULL ? " alone" : "", pace != NULL ? " with a pace" : "");
    return command;
}

static Brood__Command *draw_numbered_rollback(const struct state *state, const char *name,
                                              Brood__Pace *pace)
{
    const struct release *newest = application_newest(state_application_of(state, name));
    uint64_t to = 1 + draw(newest != NULL ? (unsigned)newest->number : 1);
    return rollback_command(name, to, draw(3) == 0 ? name : NULL, pace);
}

static Brood__Command *draw_service_request(const struct state *state)
{
    const char *name = rollouts.has_per_node && draw(3) == 0 ? SERVICE_PER_NODE : SERVICE_COUNTED;
    const struct workload *service = state_service(state, name);
    Brood__Pace *pace = draw_pace();
    if (service == NULL) return rollback_command(name, 0, NULL, pace);
    if (draw(16) == 0) return service_command(name, SERVICE_REQUEST(REMOVE), 0, pace);
    if (rollouts.has_per_node && draw(5) == 0) return draw_request_for_several(pace);
    switch (draw(6)) {
    case 0: return service_command(name, SERVICE_REQUEST(RELOAD), 0, pace);
    case 1:
        return service_command(SERVICE_COUNTED, SERVICE_REQUEST(SCALE),
                               limit_count(1 + draw(COUNT_MAX)), pace);
    case 2: return service_command(name, SERVICE_REQUEST(RESTART), 0, pace);
    case 3: return service_command(name, SERVICE_REQUEST(SECRETS), rollouts.requests, pace);
    case 4: return rollback_command(name, 0, NULL, pace);
    default: return draw_numbered_rollback(state, name, pace);
    }
}

static Brood__Command *rollout_command(const struct rollout *rollout,
                                       Brood__RolloutRequest__Kind kind)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    Brood__RolloutRequest *request = message_new(&brood__rollout_request__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_ROLLOUT_REQUEST;
    command->rollout_request = request;
    request->rollout = rollout->head->create_index;
    request->kind = kind;
    if (kind == ROLLOUT_REQUEST(ROLLBACK)) request->pace = draw_pace();
    set_key(command, "%s %s%s", json_enum_name(&brood__rollout_request__kind__descriptor, kind),
            rollout->head->id, request->pace != NULL ? " with a pace" : "");
    return command;
}

static void collect_rollout(const struct rollout *rollout, void *all)
{
    /* Nobody would repair a return to a broken release of the callers' service. */
    if (!rollout_is_active(rollout) && rollout->change_count == 1 &&
        revision_count(rollout->changes[0].to) == COUNT_ON_DEMAND &&
        rollout->head->state != ROLLOUT(SUCCEEDED))
        return;
    g_ptr_array_add(all, (void *)rollout);
}

/* `all` are the rollouts, newest first. */
static Brood__Command *draw_rollout_request(const GPtrArray *all)
{
    static const Brood__RolloutRequest__Kind while_active[] = {
        ROLLOUT_REQUEST(PAUSE), ROLLOUT_REQUEST(RESUME), ROLLOUT_REQUEST(ABORT),
        ROLLOUT_REQUEST(ROLLBACK), ROLLOUT_REQUEST(ROLLBACK)};
    const struct rollout *rollout = all->pdata[draw(2) == 0 ? 0 : draw(all->len)];
    if (rollout_is_active(rollout))
        return rollout_command(rollout, while_active[draw(G_N_ELEMENTS(while_active))]);
    return rollout_command(rollout, ROLLOUT_REQUEST(ROLLBACK));
}

/* ---- drains and moves */

static void uncordon(void *node)
{
    workload_submit(workload_node(node, BROOD__NODE_CHANGE__KIND__UNCORDON), NULL, NULL);
    g_free(node);
}

static Brood__Command *draw_move(void)
{
    if (draw(3) == 0) {
        g_autofree char *replica = replica_name(SERVICE_COUNTED, draw(COUNT_MAX - 1));
        return workload_child(replica, BROOD__CHILD_REQUEST__KIND__MOVE, NULL);
    }
    char *node = g_strdup_printf("n%u", 1 + draw(nodes_count()));
    Brood__Command *command = workload_node(node, BROOD__NODE_CHANGE__KIND__DRAIN);
    unsigned dice = draw(8);
    if (dice == 0) MESSAGE_SET(command->node_change, force, true);
    if (dice == 1) MESSAGE_SET(command->node_change, deadline_ms, 2000 + draw(6000));
    moment end = world_now() + SECOND + random_below(RANDOM_WORKLOAD, 3 * GAP);
    world_at(MIN(end, rollouts.until), NULL, uncordon, g_free, node);
    return command;
}

/* ---- releases that take down machines */

static void crash_machines(const struct rollout *rollout, void *state)
{
    for (size_t i = 0; i < rollout->step_count; i++) {
        const struct child_record *child = state_child(state, rollout->steps[i].name);
        if (rollout->steps[i].state != STEP(WATCHING) || !child_is_up(child) ||
            child->spec->service == NULL || !is_deadly(release_of(child->spec)))
            continue;
        struct fault_event crash = {.kind = FAULT_REBOOT,
                                    .lasts = 2 * rollouts.deadly_lease,
                                    .target = node_named(child->node)->number};
        if (rollouts.down_until[crash.target] > world_now()) continue;
        rollouts.down_until[crash.target] = world_now() + crash.lasts;
        fault_begin(&crash);
    }
}

static void watch_deadly_releases(void *data)
{
    if (world_now() >= rollouts.until) return;
    const struct state *state = servers_leader() != NULL ? server_state(servers_leader()) : NULL;
    if (state != NULL)
        EACH_ACTIVE_ROLLOUT (rollout, state)
            crash_machines(rollout, (void *)state);
    world_in(200 * MILLISECOND, NULL, watch_deadly_releases, NULL, data);
}

/* ---- all of them */

/* Operators look at the leader's state before they act. Without a leader they can only apply. */
static Brood__Command *draw_command(void)
{
    const struct server *leader = servers_leader();
    g_autoptr(GPtrArray) all = g_ptr_array_new();
    if (leader != NULL)
        EACH_ROLLOUT (rollout, server_state(leader), UINT64_MAX)
            collect_rollout(rollout, all);
    if (all->len == 0) return draw_apply();
    const struct rollout *newest = all->pdata[0];
    if (newest->head->state == ROLLOUT(PAUSED) && draw(3) != 0)
        return rollout_command(newest, newest->head->awaits_promotion ? ROLLOUT_REQUEST(PROMOTE)
                                                                      : ROLLOUT_REQUEST(RESUME));
    if (rollouts.deadly_lease != 0) /* nothing cuts such a release short */
        return newest->head->state == ROLLOUT(RUNNING) ? draw_move() : draw_apply();
    const struct workload *service = state_service(server_state(leader), SERVICE_COUNTED);
    if (service != NULL && revision_starts_first(service->wanted) && draw(3) == 0)
        return draw_move();
    unsigned dice = draw(100);
    if (dice < 4 && rollouts.releases > 0) return commit_only_command();
    return dice < 30   ? draw_apply()
           : dice < 68 ? draw_service_request(server_state(leader))
           : dice < 84 ? draw_rollout_request(all)
                       : draw_move();
}

static void submit_more(void *data)
{
    (void)data;
    if (world_now() >= rollouts.until) return;
    workload_submit(draw_command(), NULL, NULL);
    world_in(random_below(RANDOM_WORKLOAD, 2 * GAP), NULL, submit_more, NULL, NULL);
}

static void submit_key_request(unsigned key, Brood__KeyRequest__Kind kind, const char *verb)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    Brood__KeyRequest *request = message_new(&brood__key_request__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_KEY_REQUEST;
    command->key_request = request;
    request->service = g_strdup(SERVICE_ON_DEMAND);
    request->key = g_strdup_printf("%u", key);
    request->kind = kind;
    set_key(command, "%s worker %s", verb, request->key);
    workload_submit(command, NULL, NULL);
}

static void bring_back_worker(void *key)
{
    if (world_now() < rollouts.until)
        submit_key_request(GPOINTER_TO_UINT(key), BROOD__KEY_REQUEST__KIND__BRING_BACK,
                           "bring back");
}

static void request_worker(void *data)
{
    if (world_now() >= rollouts.until) return;
    unsigned key = draw(3), dice = draw(30);
    if (dice == 0) submit_key_request(key, BROOD__KEY_REQUEST__KIND__PURGE, "purge");
    else if (dice <= 3) submit_key_request(key, BROOD__KEY_REQUEST__KIND__REMOVE, "remove");
    else submit_key_request(key, BROOD__KEY_REQUEST__KIND__WAKE, "wake");
    if (dice == 1 || dice == 2)
        world_in(random_below(RANDOM_WORKLOAD, GAP), NULL, bring_back_worker, NULL,
                 GUINT_TO_POINTER(key));
    world_in(random_below(RANDOM_WORKLOAD, GAP), NULL, request_worker, NULL, data);
}

void rollouts_begin(moment until, moment deadly_lease)
{
    rollouts.deadly_lease = deadly_lease;
    rollouts.until = until;
    if (deadly_lease != 0) watch_deadly_releases(NULL);
    rollouts.has_per_node = draw(deadly_lease != 0 ? 2 : 3) == 0;
    unsigned kind = draw(4);
    rollouts.has_channel = kind == 0;
    rollouts.has_members = kind == 1 && deadly_lease == 0;
    rollouts.has_workers = rollouts.has_channel && !rollouts.has_per_node && deadly_lease == 0;
    if (rollouts.has_workers) world_in(4 * SECOND, NULL, request_worker, NULL, NULL);
    world_in(3 * SECOND, NULL, submit_more, NULL, NULL);
}

/* ---- after the last fault */

static bool find_running(const struct state *state G_GNUC_UNUSED, const struct rollout *rollout,
                         void *why)
{
    if (rollout->head->state != ROLLOUT(RUNNING)) return true;
    *(char **)why = g_strdup_printf("%s is still running", rollout->head->id);
    return false;
}

struct search {
    const struct state *state;
    char *why;
};

/* A surge replica stays until its child is ready, so it serves for one that has failed or fits on
 * no node. */
static bool find_surge_replica(const struct child_record *child, struct search *search)
{
    if (!child->rare->surge || state_step(search->state, child->name) != NULL) return true;
    const struct child_record *original = surge_counterpart(search->state, child);
    bool is_needed = original != NULL &&
                     (original->no_node_fits || original->state == BROOD__CHILD_STATE__FAILED);
    if (!is_needed || !child_serves(child))
        search->why = g_strdup_printf("the surge replica %s is left", child->name);
    return search->why == NULL;
}

/* A rollback can only be expected to succeed if its replicas have somewhere to run. */
static char *nodes_unsettled(const struct state *state)
{
    bool has_capacity = false;
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (at.node->state != BROOD__NODE_STATE__NODE_READY || at.node->draining ||
            at.node->leaving)
            return g_strdup_printf("%s is %s", at.node->name,
                                   state_node_state_name(state, at.node));
        has_capacity = has_capacity || state_node_refuses(at.node, NULL, NULL) == NULL;
    }
    return has_capacity ? NULL : g_strdup("no node accepts children");
}

static char *requests_unsettled(const struct state *state)
{
    if (rollouts.until == 0) return NULL;
    if (!workload_is_idle()) return g_strdup("a request has no response yet");
    struct search search = {.state = state};
    EACH_ACTIVE_ROLLOUT (rollout, state)
        if (!find_running(state, rollout, &search.why)) break;
    if (search.why == NULL)
        EACH_CHILD (child, walk_children(state, NULL))
            if (!find_surge_replica(child, &search)) break;
    return search.why != NULL ? search.why : nodes_unsettled(state);
}

static bool awaits_apply(const struct state *state)
{
    EACH_CHILD (child, walk_children(state, NULL))
        if (child->spec->service != NULL && child_risks_downgrade(child)) return true;
    return false;
}

char *rollouts_unsettled(const struct state *state)
{
    return awaits_apply(state) ? g_strdup("a recovered replica waits for an apply")
                               : requests_unsettled(state);
}

void rollouts_assist(const struct state *state)
{
    g_autofree char *busy = requests_unsettled(state);
    if (busy != NULL || !awaits_apply(state)) return;
    Brood__Command *apply = draw_apply();
    for (; rollouts.release_is_broken; apply = draw_apply())
        message_free(apply);
    workload_submit(apply, NULL, NULL);
}

/* If a removal was aborted before it reached the service, a rollback leaves that as it is. */
static bool is_aborted_removal(const struct state *state, const struct release_entry *entry)
{
    const struct workload *service = state_service(state, entry->name);
    return entry->revision == NULL && service != NULL && service->create_index < entry->rollout;
}

/* Whether the release has only services, and their programs exist. It need not have run. */
static bool is_good_release(const struct state *state, const struct application *application,
                            const struct release *release)
{
    bool has_service = false;
    g_autoptr(GPtrArray) content = application_content(application, release->number);
    EACH_POINTER (const struct release_entry, entry, content) {
        if (is_aborted_removal(state, entry)) return false;
        if (entry->revision == NULL) continue;
        message_autofree Brood__ChildSpec *spec = spec_unpack(entry_spec(entry));
        if (spec->service == NULL || strcmp(spec->command[0], "/bin/work") != 0) return false;
        has_service = true;
    }
    return has_service;
}

/* Returns 0 if there is none. */
static uint64_t draw_good_release(const struct state *state, const struct application *application)
{
    unsigned count = application->n_releases, first = draw(count);
    for (unsigned i = 0; i < count; i++) {
        const struct release *release = application->releases[(first + i) % count];
        if (release->status == RELEASE_STATUS(RUNNING)) continue;
        if (is_good_release(state, application, release)) return release->number;
    }
    return 0;
}

static void on_last_rollback(void *data, enum fault_code fault)
{
    (void)data;
    if (fault != FAULT_NONE)
        world_fail("a rollback to a good release was refused: %s", fault_code_name(fault));
}

bool rollouts_roll_back_all(const struct state *state)
{
    bool any = false;
    rollout_checks_expect_success(state_index(state));
    EACH_APPLICATION(application, state, NULL)
    {
        uint64_t to = draw_good_release(state, application);
        if (to == 0) continue;
        workload_submit(rollback_command(application->name, to, NULL, NULL), on_last_rollback,
                        NULL);
        any = true;
    }
    return any;
}
