#include "http/api/problems.h"

#include "controlplane/decide/cluster_problems.h"
#include "controlplane/decide/convergence.h"
#include "controlplane/decide/key_steps.h"
#include "controlplane/decide/problems.h"
#include "controlplane/objects/object_store.h"
#include "http/agents/agent_calls.h"
#include "http/agents/agent_facts.h"
#include "http/api/authority.h"
#include "http/api/cluster_leases.h"
#include "http/api/handlers.h"
#include "http/api/name_filter.h"
#include "http/api/servers.h"
#include "http/auth/foreign_agents.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/base/threads/resolver.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/store/machines.h"

/* Appends what takes the space to the text of a fault, if the disk is full. For g_free. */
static char *add_disk_use(const char *text, const struct server_status *status)
{
    const char *use = status->backups.disk_use;
    if (text[0] == '\0' || use[0] == '\0' || !disk_state_is_full(&status->disk))
        return g_strdup(text);
    return g_strconcat(text, "; ", use, NULL);
}

void problems_add_own(struct problem_list *list, struct http_thread *thread,
                      const struct state *state)
{
    const struct server_status *status = &thread->status;
    struct foreign_agents *agents = thread->server->foreign_agents;
    g_autofree char *foreign = foreign_agents_describe(agents, true, clock_boot_ms());
    g_autofree char *unverified = foreign_agents_describe(agents, false, clock_boot_ms());
    g_autofree char *later = foreign_agents_describe_later_era(agents, clock_boot_ms());
    g_autofree char *ignored_lease = controlplane_describe_ignored_lease(thread->plane, state);
    g_autofree char *overloads = overloads_describe(thread->server->overloads, clock_boot_ms());
    char disk[200] = "";
    if (status->disk.level != DISK_ENOUGH)
        server_status_describe_disk(&status->disk, disk, sizeof disk);
    g_autofree char *low_disk = add_disk_use(disk, status);
    g_autofree char *condition = add_disk_use(machine_describe(status->disk.condition), status);
    g_autoptr(tls_credentials) own = tls_watch_current(thread->server->options.tls);
    const struct tls_identity shown = own != NULL ? own->identity : (struct tls_identity){0};
    /* A managed certificate has no date of issue. It is due for replacement together with its CA.
     */
    bool is_managed = shown.authority_version != 0;
    int64_t issued_s = is_managed ? shown.expires_s - LIMIT_AUTHORITY_MS / 1000 : shown.issued_s;
    const struct server_facts facts = {
        .id = thread->server->options.server_id,
        .wall_ms = clock_wall_ms(),
        .leaderless = status->leader_id == 0,
        .leader_silent = !status->leads && status->last_contact_ms > CONTACT_MAX_MS,
        .catching_up = status->catching_up,
        .insecure = thread->server->options.insecure,
        .flush_ms = status->flush_ms,
        .foreign_backups = status->backups.found.foreign,
        .certificate = {.validity = {issued_s, shown.expires_s}, .is_managed = is_managed},
        .failure = status->failed ? status->failure : NULL,
        .disk = low_disk,
        .condition = condition,
        .credentials = status->credentials_error,
        .ignored_lease = ignored_lease,
        .has_unapplied_settings = server_status_is_current(status) && !status->leads &&
                                  server_settings_lack(state_settings(state).servers,
                                                       thread->plane->options.initial_settings),
        .backup = status->backups.error,
        .pruning = status->backups.prune_error,
        .newest_foreign_backup = status->backups.found.newest_foreign,
        .overloads = overloads,
        .replaced_file = status->disk.replaced_file,
        .foreign_agent = foreign,
        .later_agent = later,
        .unverified_foreign_agent = unverified};
    server_problems_find(list, &facts);
    object_store_find_problems(thread->server->objects, state, list);
}

static void add_servers(struct problem_list *list, struct http_thread *thread,
                        const struct state *state)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);
    for (const struct server_peer *peer = peers; peer < peers + count; peer++) {
        if (peer->id == thread->status.id) continue;
        struct peer_report *report =
            peer_reports_get(thread->plane->peer_reports, peer->id, clock_boot_ms());
        const Brood__ServerRecord *record = state_find_server(state, peer->id);
        g_autofree char *machine = record != NULL ? server_machine_name(record) : NULL;
        const struct follower_facts facts = {
            .machine = machine,
            .id = peer->id,
            .reachable = !peer->is_down,
            .catching_up = peer->log.catching_up && g_str_equal(peer->role, "voter"),
            .refusal = peer->refusal,
            .problems = report != NULL ? report->problems : NULL,
            .clock_skew_ms = report != NULL ? report->clock_skew_ms : 0,
            .round_trip_ms = report != NULL ? peer_report_round_trip_ms(report) : 0};
        follower_problems_find(list, &facts);
        g_clear_pointer(&report, peer_report_unref);
    }
    /* A server that has not joined yet has a record, but is no peer. */
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        const struct server_peer *peer = servers_find_peer(peers, count, server->id);
        const char *overdue =
            convergence_of_server(server, peer != NULL && g_str_equal(peer->role, "voter"),
                                  peer != NULL ? clock_boot_ms() - peer->log.advanced_ms : 0,
                                  shared_state_steady_ms(thread->plane->state));
        if (overdue != NULL)
            problem_raise_server(list, PROBLEM_SERVER_STUCK, server->id, "%s", overdue);
    }
}

static void add_proxy_holders(struct problem_list *list, struct http_thread *thread,
                              const struct state *state, const Brood__Token *viewer)
{
    static const char text[] =
        "has the most connections at a proxy that is nearly full, so its requests give way";
    g_auto(GStrv) names = overloads_list(thread->server->proxy_overloads, clock_boot_ms());
    for (char **name = names; *name != NULL; name++) {
        const struct child_record *child = state_child(state, *name);
        g_autofree char *service = g_strndup(*name, strcspn(*name, "/"));
        const struct workload *workload = state_workload(state, service);
        g_autofree char *named = g_strconcat(*name, ": ", text, NULL);
        Brood__ClusterProblem *problem = NULL;
        if (child != NULL)
            problem = problem_raise_child(list, PROBLEM_LIMIT_EXCEEDED, child, "%s", text);
        else if (workload != NULL &&
                 selection_has_service(problem_list_selection(list), workload) &&
                 access_service(viewer, BROOD__RULE__RIGHT__READ, workload, NULL))
            problem = problem_raise_service(list, PROBLEM_LIMIT_EXCEEDED, service, named);
        problem_advise(problem,
                       "limit its visitors' connections in the front proxy, or run more proxies");
    }
}

static void add_leader_view(struct problem_list *list, struct http_thread *thread,
                            const struct state *state, const Brood__Token *viewer)
{
    message_autofree Brood__Tolerance *tolerance = cluster_leases_tolerance(thread, state);
    const struct cluster_facts facts = {.leases = leader_loop_leases(thread->plane->leader),
                                        .boot_ms = clock_boot_ms(),
                                        .steady_ms = shared_state_steady_ms(thread->plane->state),
                                        .wall_ms = clock_wall_ms(),
                                        .moves_held_ms = thread->status.moves_held_ms,
                                        .tolerance = tolerance,
                                        .viewer = viewer,
                                        .resolve = resolver_peek_one};
    cluster_problems_find(list, state, &facts);
    add_servers(list, thread, state);
    add_proxy_holders(list, thread, state, viewer);
    const struct rotation_facts rotation = authority_facts(thread);
    rotation_problems_find(list, state, &rotation);
    key_steps_find_problems(list, state, rotation.steady_ms);
    uint64_t date_ms =
        peer_reports_date_ms(thread->plane->peer_reports, facts.wall_ms, facts.boot_ms);
    EACH_NODE (node, state, NULL) {
        struct agent_fact agent = agent_facts_get(thread->server->agent_facts, node->name);
        const struct certificate_facts certificate = {.validity = agent.validity,
                                                      .is_managed = agent.authority_version != 0,
                                                      .attempts = agent.attempts.count,
                                                      .renewal_error = agent.renewal_error};
        node_credential_problems_find(list, node, &certificate, agent.error, date_ms);
        const char *refusal = agent_fact_refusal(&agent, node);
        if (refusal != NULL)
            problem_raise(list, PROBLEM_NODE_REFUSED, node->name, "its agent was refused: %s",
                          refusal);
        struct process_facts processes = agent_facts_processes(thread->server->agent_facts, node);
        node_process_problems_find(list, node, &processes);
        if (agent.failed_probes >= AGENT_UNREACHABLE_PROBES && node_has_agent(node))
            problem_raise(list, PROBLEM_AGENT_UNREACHABLE, node->name,
                          "no response from %s, so logs and calls fail", node->registration->http);
        const char *proxy_failure = agent_fact_proxy_failure(&agent);
        if (proxy_failure != NULL && node->state == BROOD__NODE_STATE__NODE_READY)
            problem_raise(list, PROBLEM_PROXY_BLOCKED, node->name, "%s", proxy_failure);
    }
}

/* Examines the first on-demand service whose name follows `after` (NULL: the first of all). Returns
 * its name for g_free, or NULL if there is none. */
static char *add_worker_limits(struct problem_list *list, struct http_thread *thread,
                               const struct state *state, const Brood__Token *viewer,
                               const char *after)
{
    EACH_SERVICE (service, state, after) {
        if (service->wanted->count != COUNT_ON_DEMAND ||
            !selection_has_service(problem_list_selection(list), service) ||
            !access_service(viewer, BROOD__RULE__RIGHT__READ, service, NULL))
            continue;
        struct worker_refusals refusals = refusal_counts_get(thread->server->refusal_counts,
                                                             service->name, service->create_index);
        worker_problems_find(list, state, service, refusals,
                             shared_state_steady_ms(thread->plane->state));
        return g_strdup(service->name);
    }
    return NULL;
}

struct finder {
    const Brood__Token *viewer;
    Brood__ClusterProblem__Severity lowest;
    problems_found *found;
    bool as_leader;
    struct problem_list *list;
    struct problem_search *search; /* NULL once it has ended */
    char *service;                 /* the last one that add_worker_limits has examined */
};

static void finder_free(void *data)
{
    struct finder *finder = data;
    g_clear_pointer(&finder->search, problem_search_free);
    if (finder->list != NULL) message_free(problem_list_finish(finder->list, finder->lowest));
    g_free(finder->service);
    g_free(finder);
}

static bool find_next(struct request *request)
{
    struct finder *finder = request->data;
    bool more = true;
    const struct state *state = request_read_lock_again(request);
    if (finder->search == NULL) {
        g_autofree char *after = finder->service;
        finder->service =
            add_worker_limits(finder->list, request->thread, state, finder->viewer, after);
        more = finder->service != NULL;
    } else if (!problem_search_step(finder->search, state)) {
        g_clear_pointer(&finder->search, problem_search_free);
    }
    request_read_unlock(request);
    return more;
}

static void finish_finding(struct request *request)
{
    struct finder *finder = request->data;
    message_autofree Brood__ClusterProblems *problems =
        problem_list_finish(g_steal_pointer(&finder->list), finder->lowest);
    problems_found *found = finder->found;
    bool is_complete = http_thread_status(request->thread)->leads && finder->as_leader;
    request_clear_data(request);
    found(request, problems, is_complete);
}

void problems_find(struct request *request, const Brood__Token *viewer,
                   Brood__ClusterProblem__Severity lowest, problems_found *found)
{
    struct problem_list *list = problem_list_new(viewer);
    problem_list_select(list, request->about);
    const struct state *state = request_read_lock(request);
    problems_add_own(list, request->thread, state);
    if (request->thread->status.leads) add_leader_view(list, request->thread, state, viewer);
    problem_list_name_servers(list, state);
    request_read_unlock(request);

    struct finder finder = {.viewer = viewer,
                            .lowest = lowest,
                            .found = found,
                            .as_leader = request->thread->status.leads,
                            .list = list};
    finder.search = problem_search_new(
        list, viewer, shared_state_steady_ms(request->thread->plane->state), clock_wall_ms());
    request_set_data(request, g_memdup2(&finder, sizeof finder), finder_free);
    slices_run(request, find_next, finish_finding);
}

static void respond_problems(struct request *request, const Brood__ClusterProblems *problems,
                             bool is_complete)
{
    (void)is_complete;
    response_message(request, MHD_HTTP_OK, &problems->base);
}

void problems_list(struct request *request)
{
    const char *name = request_parameter(request, "severity");
    int lowest = json_enum_value(&brood__cluster_problem__severity__descriptor,
                                 name != NULL ? name : "error");
    if (lowest < 0) {
        response_problem(request, FAULT_INVALID, "/severity",
                         "'severity' must be error, warning or info");
        return;
    }
    http_thread_status(request->thread);
    problems_find(request, request->caller.rules, (Brood__ClusterProblem__Severity)lowest,
                  respond_problems);
}

static char *summarize(const struct state *state, const Brood__Token *viewer)
{
    size_t servers = state_server_count(state), children = state_child_count(state), ready = 0;
    EACH_NODE (node, state, NULL)
        ready += g_str_equal(state_node_state_name(state, node), "ready");
    g_autofree char *rest =
        token_allows_all(viewer, BROOD__RULE__RIGHT__READ)
            ? g_strdup_printf(", %zu %s", children, children == 1 ? "child" : "children")
            : g_strdup("; this report covers only the token's scope");
    return g_strdup_printf("%zu server%s, %zu ready node%s%s", servers, servers == 1 ? "" : "s",
                           ready, ready == 1 ? "" : "s", rest);
}

/* Such as "service web, 2 of 3 running". */
static char *summarize_selection(struct request *request)
{
    const struct selection *about = request->about;
    const Brood__Token *viewer = request->caller.rules;
    g_autoptr(GPtrArray) children = selection_children(about, request_read_lock_again(request));
    EACH_POINTER (const struct child_record, child, children)
        child_ref(child);
    g_ptr_array_set_free_func(children, (GDestroyNotify)child_unref);
    request_read_unlock(request); /* a token with many rules makes the checks below slow */
    unsigned total = 0, running = 0;
    EACH_POINTER (const struct child_record, child, children) {
        if (!access_child(viewer, BROOD__RULE__RIGHT__READ, child, NULL)) continue;
        total++;
        running += child->state == BROOD__CHILD_STATE__RUNNING;
    }
    return g_strdup_printf(
        "%s %s, %u of %u running%s",
        json_enum_name(&brood__selection__kind__descriptor, (int)about->kind), about->name, running,
        total, total < children->len ? "; this report covers only the token's scope" : "");
}

static void respond_status(struct request *request, const Brood__ClusterProblems *found,
                           bool is_complete)
{
    message_autofree Brood__ClusterStatus *status = message_new(&brood__cluster_status__descriptor);
    if (request->about != NULL) status->summary = summarize_selection(request);
    const struct state *state = request_read_lock_again(request);
    if (request->about == NULL) status->summary = summarize(state, request->caller.rules);
    status->cluster_id = g_strdup(state_settings(state).cluster_id);
    status->cluster_name = g_strdup(state_settings(state).name);
    status->tolerance = cluster_leases_tolerance(request->thread, state);
    request_read_unlock(request);

    Brood__ClusterStatus response = *status; /* borrows from both messages */
    response.ok =
        is_complete && (found->n_items == 0 || found->items[0]->severity != SEVERITY(ERROR));
    response.problems = found->items;
    response.n_problems = found->n_items;
    MESSAGE_BORROW(&response, counts, found);
    response_message(request, MHD_HTTP_OK, &response.base);
}

void problems_status(struct request *request)
{
    if (!name_filter_read(request, ABOUT_OPTIONAL)) return;
    http_thread_status(request->thread);
    problems_find(request, request->caller.rules, SEVERITY(INFO), respond_status);
}
