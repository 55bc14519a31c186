#include "agent/checks/checks.h"
#include "agent/checks/check_command.h"
#include "agent/checks/decide/check_policy.h"
#include "agent/checks/decide/port_diagnosis.h"
#include "agent/checks/notify_socket.h"
#include "agent/checks/probe.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/launch/command_launch.h"
#include "agent/logs/decide/secret_mask.h"
#include "agent/processes/child_network.h"
#include "agent/processes/port_listener.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/message.h"
#include "lib/base/threads/resolver.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

/* The time limit for checks in one loop iteration. Forking a command takes milliseconds; under
 * overload, checks run less often instead of delaying everything else. */
#define TURN_MS 20
/* libuv would run a timer that is due at once before it polls any socket. */
#define PAUSE_MS 2
/* A child decides how often its checks fail, and how many descriptors a diagnosis has to read. So a
 * diagnosis is reused for a while, and all of them get only a part of the loop's time. */
#define DIAGNOSIS_KEPT_MS 250
#define DIAGNOSIS_TIME_DIVISOR 20
#define DIAGNOSIS_BURST_MS 200

/* ---------------------------------------------------------------- checked processes */

struct child_checks {
    uv_loop_t *loop;
    struct launch *launch;
    struct job_pool *accounts; /* separate, so that checks never delay a start */
    struct child_checks_hooks hooks;
    struct deadline timer;
    GHashTable *subjects; /* name → struct subject, owned */
    GTree *due;           /* subjects with a deadline, earliest first */
    struct port_owners *owners;
    char *address; /* the node's own */
    const struct warden_facts *warden;
    uint64_t diagnoses_paid_ms; /* when those so far will have used no more than their part */
};

/* One process of a child. */
struct subject {
    struct child_checks *checks;
    struct warden_identity identity;
    uint64_t deadline_ms; /* UINT64_MAX: none */
    struct check policy;
    struct notify *notify;
    struct probe *probe;
    struct check_command *command;
    struct command_launch *launch_request; /* NULL: no command was run yet */
    bool request_is_old;                   /* its spec may have another command now */
    uint32_t port;                         /* of the latest probe */
    bool owns_port;                        /* the child itself is known to listen there */
    char *diagnosis;                       /* of the latest refusal, or NULL */
    uint64_t diagnosed_ms;
    struct process_owner process_owner;
    /* A busy check may run beside a health check, so it is a subject of its own. */
    struct subject *busy; /* that of this process, or NULL */
    bool is_busy_check;
};

static gint compare_due(gconstpointer a, gconstpointer b, gpointer data)
{
    const struct subject *one = a, *other = b;
    (void)data;
    if (one->deadline_ms != other->deadline_ms)
        return one->deadline_ms < other->deadline_ms ? -1 : 1;
    return strcmp(one->identity.name, other->identity.name);
}

static void set_deadline(struct subject *subject, uint64_t deadline_ms)
{
    struct child_checks *checks = subject->checks;
    if (subject->deadline_ms == deadline_ms) return;
    if (subject->deadline_ms != UINT64_MAX) g_tree_remove(checks->due, subject);
    subject->deadline_ms = deadline_ms;
    if (deadline_ms != UINT64_MAX) g_tree_insert(checks->due, subject, subject);
}

static void arm_timer(struct child_checks *checks)
{
    GTreeNode *first = g_tree_node_first(checks->due);
    const struct subject *next = first != NULL ? g_tree_node_value(first) : NULL;
    deadline_set(&checks->timer, next != NULL ? next->deadline_ms : UINT64_MAX);
}

static void forget_request(struct subject *subject)
{
    command_launch_free(g_steal_pointer(&subject->launch_request));
    subject->request_is_old = false;
}

static void cancel_probe(struct subject *subject)
{
    probe_cancel(g_steal_pointer(&subject->probe));
    check_command_cancel(g_steal_pointer(&subject->command));
    if (subject->launch_request != NULL && command_launch_get(subject->launch_request) == NULL)
        forget_request(subject);
}

static void subject_free(void *data)
{
    struct subject *subject = data;
    if (subject->busy != NULL) subject_free(subject->busy);
    set_deadline(subject, UINT64_MAX);
    cancel_probe(subject);
    forget_request(subject);
    notify_close(subject->notify);
    g_free(subject->diagnosis);
    g_free(subject);
}

/* ---------------------------------------------------------------- results */

/* Feeding an event may free the subject, so it must be looked up again afterwards. */
static struct subject *find_again(struct child_checks *checks,
                                  const struct warden_identity *identity)
{
    struct subject *subject = g_hash_table_lookup(checks->subjects, identity->name);
    bool same = subject != NULL && subject->identity.epoch == identity->epoch &&
                subject->identity.incarnation == identity->incarnation;
    return same ? subject : NULL;
}

static void feed(struct child_checks *checks, const struct warden_identity *identity,
                 struct manager_event event)
{
    event.name = identity->name;
    event.epoch = identity->epoch;
    event.incarnation = identity->incarnation;
    checks->hooks.feed(&event, checks->hooks.data);
}

static void begin_probe(struct subject *subject);

/* Carries out a verdict. This may free the subject. */
static void carry_out(struct subject *subject, const struct check_decision *decision)
{
    struct child_checks *checks = subject->checks;
    struct warden_identity identity = subject->identity;
    char text[NOTIFY_TEXT_SIZE + 1];
    switch (decision->verdict) {
    case CHECK_WAIT: break;
    case CHECK_PROBE: begin_probe(subject); break;
    case CHECK_ADVANCED:
        subject->owns_port = false; /* the health check may use another port */
        feed(checks, &identity, (struct manager_event){.kind = EVENT_AWAITS_HEALTH});
        child_checks_update(checks, identity.name);
        break;
    case CHECK_CONFIRMED:
        feed(checks, &identity, (struct manager_event){.kind = EVENT_CHECKED});
        break;
    case CHECK_PASSED:
        g_message("ready name=%s epoch=%" PRIu64 " incarnation=%u", identity.name, identity.epoch,
                  identity.incarnation);
        feed(checks, &identity, (struct manager_event){.kind = EVENT_READY});
        break;
    case CHECK_FAILED:
        g_warning("check failed name=%s epoch=%" PRIu64 " incarnation=%u reason=%s", identity.name,
                  identity.epoch, identity.incarnation, decision->reason);
        cancel_probe(subject);
        feed(checks, &identity,
             (struct manager_event){
                 .kind = EVENT_UNHEALTHY,
                 .failure = start_failure_of(decision->failure, true, "%s", decision->reason),
             });
        break;
    case CHECK_UNREADY:
        feed(checks, &identity,
             (struct manager_event){.kind = EVENT_UNREADY, .text = decision->reason});
        break;
    case CHECK_MARKED:
        g_warning("unready name=%s reason=%s", identity.name, decision->reason);
        feed(checks, &identity,
             (struct manager_event){.kind = EVENT_HEALTH, .text = decision->reason});
        break;
    case CHECK_RECOVERED:
        g_message("ready again name=%s", identity.name);
        feed(checks, &identity, (struct manager_event){.kind = EVENT_HEALTH});
        break;
    case CHECK_REPORT:
        g_strlcpy(text, subject->policy.reported, sizeof text);
        feed(checks, &identity, (struct manager_event){.kind = EVENT_STATUS_TEXT, .text = text});
        break;
    }
}

/* Carries out all that is due for one process, and sets its next deadline. */
static void run_due(struct child_checks *checks, const struct warden_identity *identity)
{
    struct subject *subject = find_again(checks, identity);
    while (subject != NULL) {
        struct check_decision decision = check_due(&subject->policy, clock_boot_ms());
        if (decision.verdict == CHECK_WAIT) {
            set_deadline(subject, check_deadline_ms(&subject->policy));
            break;
        }
        carry_out(subject, &decision);
        subject = find_again(checks, identity);
    }
    arm_timer(checks);
}

static void apply_decision(struct subject *subject, const struct check_decision *decision)
{
    struct child_checks *checks = subject->checks;
    struct warden_identity identity = subject->identity;
    carry_out(subject, decision);
    run_due(checks, &identity);
}

/* Output of a child or its check ends up in reasons, statuses and events, so it must be masked. */
static void mask_secrets(const struct subject *subject, char *text)
{
    const struct child_checks *checks = subject->checks;
    if (text == NULL || *text == '\0') return;
    const Brood__Assignment *assignment =
        checks->hooks.watched(subject->identity.name, checks->hooks.data).assignment;
    if (assignment != NULL) secret_mask_text(assignment->spec, text);
}

/* A worker may be too busy to answer. This may free the subject. */
static void feed_busy_result(struct subject *subject, enum probe_result result, const char *why)
{
    struct warden_identity identity = subject->identity;
    if (result == PROBE_TIMED_OUT)
        g_message("the busy check timed out, so the worker stays awake name=%s reason=%s",
                  identity.name, why);
    const char *error = result == PROBE_NOT_RUN || result == PROBE_REFUSED ? why : NULL;
    if (error != NULL)
        g_warning("cannot run the busy check name=%s reason=%s", identity.name, error);
    bool is_busy = result == PROBE_PASSED || result == PROBE_TIMED_OUT;
    feed(
        subject->checks, &identity,
        (struct manager_event){.kind = EVENT_BUSY_RESULT, .is_busy = is_busy, .error_text = error});
}

/* See listener_ports_of. */
static GArray *find_listening_ports(const struct subject *subject, const Brood__ChildSpec *spec)
{
    if (!spec_has_private_network(spec)) return listener_ports_of(&subject->process_owner, 0);
    autoclose int runner = child_network_open(subject->process_owner.pid);
    if (runner < 0 || !child_network_enter(runner)) return NULL;
    /* The runner listens there for the connections that it relays to the node. */
    GArray *ports = listener_ports_of(&subject->process_owner, subject->process_owner.pid);
    child_network_leave();
    return ports;
}

/* Where the child listens instead of on the checked port, for g_free; or NULL if unknown. */
static char *diagnose_refusal(const struct subject *subject)
{
    const struct child_checks_hooks *hooks = &subject->checks->hooks;
    struct manager_watched watched = hooks->watched(subject->identity.name, hooks->data);
    /* With `may_run_twice`, a daemon may listen on the child's behalf. */
    if (watched.watch == WATCH_NOTHING || watched.assignment->spec->may_run_twice) return NULL;
    const Brood__ChildSpec *spec = watched.assignment->spec;
    g_autoptr(GArray) ports = find_listening_ports(subject, spec);
    if (ports == NULL) return NULL;
    return port_diagnosis_describe(spec, watched.status, subject->port, ports);
}

/* Returns `why`, with the diagnosis if there is one; for g_free. */
static char *explain_refusal(struct subject *subject, const char *why)
{
    uint64_t now_ms = clock_boot_ms(), *paid_ms = &subject->checks->diagnoses_paid_ms;
    if (now_ms >= subject->diagnosed_ms + DIAGNOSIS_KEPT_MS &&
        *paid_ms <= now_ms + DIAGNOSIS_BURST_MS * DIAGNOSIS_TIME_DIVISOR) {
        g_free(subject->diagnosis);
        subject->diagnosis = diagnose_refusal(subject);
        subject->diagnosed_ms = clock_boot_ms();
        uint64_t taken_ms = subject->diagnosed_ms - now_ms;
        *paid_ms = MAX(*paid_ms, now_ms) + taken_ms * DIAGNOSIS_TIME_DIVISOR;
    }
    if (subject->diagnosis == NULL) return g_strdup(why);
    return g_strconcat(why, ": ", subject->diagnosis, NULL);
}

static void on_probe_done(enum probe_result result, const char *why, void *data)
{
    struct subject *subject = data;
    subject->probe = NULL;
    subject->command = NULL;
    bool explains =
        result == PROBE_REFUSED && check_shows_failure(&subject->policy, clock_boot_ms());
    g_autofree char *shown = explains ? explain_refusal(subject, why) : g_strdup(why);
    mask_secrets(subject, shown);
    if (subject->is_busy_check) {
        feed_busy_result(subject, result, shown);
        return;
    }
    if (result == PROBE_TIMED_OUT && check_excuse_timeout(&subject->policy, clock_boot_ms())) {
        apply_decision(subject, &(struct check_decision){.verdict = CHECK_WAIT});
        return;
    }
    bool good = result == PROBE_PASSED;
    subject->owns_port = good;
    if (result != PROBE_REFUSED) g_clear_pointer(&subject->diagnosis, g_free);
    struct check_decision decision =
        check_probe_done(&subject->policy, good, shown, clock_boot_ms());
    apply_decision(subject, &decision);
}

static void on_notification(const struct notify_message *message, void *data)
{
    struct subject *subject = data;
    struct child_checks *checks = subject->checks;
    struct warden_identity identity = subject->identity;
    if (message->reloading)
        feed(checks, &identity, (struct manager_event){.kind = EVENT_RELOAD_ANNOUNCED});
    if (message->stopping)
        feed(checks, &identity, (struct manager_event){.kind = EVENT_STOP_ANNOUNCED});
    if (message->ready)
        feed(checks, &identity, (struct manager_event){.kind = EVENT_READY_ANNOUNCED});
    subject = find_again(checks, &identity);
    if (subject == NULL) return;
    if (message->extend_ms > 0 && subject->policy.phase == CHECK_QUIET) {
        feed(checks, &identity,
             (struct manager_event){.kind = EVENT_EXTEND, .limit_ms = (int64_t)message->extend_ms});
    }
    struct notify_message shown = *message;
    /* Within a reload, READY=1 undoes STOPPING=1. */
    if (shown.stopping && shown.ready) {
        const Brood__ChildStatus *status =
            checks->hooks.watched(identity.name, checks->hooks.data).status;
        shown.stopping = status != NULL && status->state == BROOD__CHILD_STATE__STOPPING;
    }
    mask_secrets(subject, shown.text);
    struct check_decision decision = check_notified(&subject->policy, &shown, clock_boot_ms());
    apply_decision(subject, &decision);
}

static void on_report(const Brood__RunnerReport *report, void *data)
{
    const struct subject *subject = data;
    struct warden_identity identity = subject->identity;
    const struct child_checks_hooks *hooks = &subject->checks->hooks;
    if (report->exceeded_limit != NULL) {
        hooks->exceeded_limit(identity.name, report->exceeded_limit, hooks->data);
        return;
    }
    message_autofree Brood__RunnerReport *shown = message_copy(&report->base);
    mask_secrets(subject, shown->reason);
    mask_secrets(subject, shown->reload_error);
    mask_secrets(subject, shown->hook_error);
    mask_secrets(subject, shown->leftover_processes);
    feed(subject->checks, &identity, (struct manager_event){.kind = EVENT_RUNNER, .report = shown});
}

static void on_deadline(void *data)
{
    struct child_checks *checks = data;
    uint64_t end_ms = clock_boot_ms() + TURN_MS;
    while (clock_boot_ms() < end_ms) {
        GTreeNode *first = g_tree_node_first(checks->due);
        struct subject *subject = first != NULL ? g_tree_node_value(first) : NULL;
        if (subject == NULL || subject->deadline_ms > clock_boot_ms()) break;
        struct warden_identity identity = subject->identity;
        set_deadline(subject, UINT64_MAX);
        /* A notification that was sent in time counts, even if it is still in the socket. */
        if (subject->notify != NULL) notify_drain(subject->notify);
        run_due(checks, &identity);
    }
    uint64_t now_ms = clock_boot_ms();
    if (now_ms < end_ms) arm_timer(checks);
    else deadline_set(&checks->timer, now_ms + PAUSE_MS);
}

/* ---------------------------------------------------------------- probes */

static struct process_owner process_owner_of(const struct subject *subject,
                                             const struct manager_watched *watched)
{
    const Brood__ChildSpec *spec = watched->assignment->spec;
    return (struct process_owner){
        .cgroup = subject->checks->warden->cgroup,
        .ends_with_lease = spec_ends_with_lease(spec),
        .name = subject->identity.name,
        .epoch = subject->identity.epoch,
        .incarnation = subject->identity.incarnation,
        .pid = watched->status->pid,
    };
}

static uint32_t port_of(const struct manager_watched *watched, const char *port)
{
    if (port == NULL) return 0;
    EACH_REPEATED (const Brood__PortEntry, entry, watched->status, ports)
        if (strcmp(entry->key, port) == 0) return entry->value;
    return address_read_port(port);
}

/* A private network has the node's address only if the child publishes a port. */
static const char *address_of(const struct child_checks *checks, const Brood__ChildSpec *spec)
{
    if (!spec_has_private_network(spec)) return checks->address;
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (!spec_port_is_local(spec, port->key)) return checks->address;
    return NULL;
}

/* A check may name a declared port by its number. */
static enum probe_scope scope_of(const struct child_checks *checks,
                                 const struct manager_watched *watched, uint32_t number)
{
    const Brood__ChildSpec *spec = watched->assignment->spec;
    enum probe_scope scope = PROBE_UNDECLARED;
    EACH_REPEATED (const Brood__PortEntry, port, watched->status, ports) {
        if (port->value != number) continue;
        if (!spec_port_is_local(spec, port->key)) return PROBE_PUBLISHED;
        if (expose_has_port(spec, port->key) && !spec_has_private_network(spec) &&
            checks->hooks.leaves_port_open(spec, checks->hooks.data))
            return PROBE_ONLY_LOCAL;
        scope = PROBE_LOCAL;
    }
    return scope;
}

static void run_command(const struct launch_request *launch_request, const char *failure,
                        void *data)
{
    struct subject *subject = data;
    if (launch_request == NULL) {
        g_autofree char *why = g_strdup(failure);
        forget_request(subject); /* the next check tries again */
        on_probe_done(PROBE_NOT_RUN, why, subject);
        return;
    }
    /* The end of a command kills its cgroup, so commands that run together cannot share one. */
    const char *leaf = subject->is_busy_check ? BUSY_CHECK_CGROUP : CHECK_CGROUP;
    g_autofree char *parent = process_owner_cgroup(&subject->process_owner);
    g_autofree char *cgroup = parent != NULL ? g_build_filename(parent, leaf, NULL) : NULL;
    struct launch_request tagged = *launch_request;
    tagged.tag = process_tag_get(subject->process_owner.pid);
    subject->command = check_command_begin(subject->checks->loop, &tagged,
                                           command_launch_program(subject->launch_request), cgroup,
                                           subject->policy.probe_limit_ms, on_probe_done, subject);
}

static void begin_command(struct subject *subject, const struct manager_watched *watched,
                          char **command, size_t count)
{
    struct child_checks *checks = subject->checks;
    if (subject->request_is_old) forget_request(subject);
    if (subject->launch_request == NULL) {
        struct command_request request = {
            .assignment = watched->assignment,
            .status = watched->status,
            .command = command,
            .count = count,
            .weak = checks->warden->cgroup == NULL,
        };
        subject->launch_request = command_launch_begin(
            checks->loop, checks->launch, checks->accounts, &request, run_command, subject);
    } else {
        run_command(command_launch_get(subject->launch_request), NULL, subject);
    }
}

/* `options` has only what is to be requested. This adds where, and from whom. */
static void begin_port_probe(struct subject *subject, const struct manager_watched *watched,
                             const char *port, struct probe_options options)
{
    const struct child_checks *checks = subject->checks;
    const Brood__ChildSpec *spec = watched->assignment->spec;
    options.address = address_of(checks, spec);
    options.port = port_of(watched, port);
    subject->port = options.port;
    options.scope = scope_of(checks, watched, options.port);
    options.runner = spec_has_private_network(spec) ? watched->status->pid : 0;
    /* A container daemon listens on behalf of its client. */
    if (!subject->owns_port && !spec->may_run_twice) options.child = &subject->process_owner;
    options.owners = checks->owners;
    options.limit_ms = subject->policy.probe_limit_ms;
    subject->probe = probe_begin(checks->loop, &options, on_probe_done, subject);
}

static void begin_probe(struct subject *subject)
{
    struct child_checks *checks = subject->checks;
    struct manager_watched watched =
        checks->hooks.watched(subject->identity.name, checks->hooks.data);
    if (watched.watch == WATCH_NOTHING || watched.incarnation != subject->identity.incarnation)
        return;
    cancel_probe(subject);
    checks->hooks.probing(subject->identity.name, checks->hooks.data);
    subject->process_owner = process_owner_of(subject, &watched);
    const Brood__Ready *ready = watched.assignment->spec->ready;
    const Brood__Health *health = watched.assignment->spec->health;
    bool readiness = !subject->policy.uses_health;
    if (subject->policy.means == CHECK_COMMAND) {
        begin_command(subject, &watched, readiness ? ready->command : health->command,
                      readiness ? ready->n_command : health->n_command);
        return;
    }
    const char *path = readiness ? ready->path : health->path;
    struct probe_options options = {
        .skips_diagnosis = check_is_early(&subject->policy, clock_boot_ms()),
        .path = subject->policy.means == CHECK_HTTP ? path : NULL,
        .headers = readiness ? ready->headers : health->headers,
        .header_count = readiness ? ready->n_headers : health->n_headers,
        .status = readiness ? ready->status : health->status,
    };
    begin_port_probe(subject, &watched, readiness ? ready->port : health->port, options);
}

void child_checks_ask_busy(struct child_checks *checks, const char *name)
{
    struct manager_watched watched = checks->hooks.watched(name, checks->hooks.data);
    struct subject *owner = g_hash_table_lookup(checks->subjects, name);
    if (owner == NULL || watched.watch == WATCH_NOTHING) return; /* the process has ended */
    const Brood__BusyCheck *busy = watched.assignment->spec->on_demand->busy;
    g_clear_pointer(&owner->busy, subject_free);
    struct subject *subject = g_new(struct subject, 1);
    *subject = (struct subject){.checks = checks,
                                .identity = owner->identity,
                                .deadline_ms = UINT64_MAX,
                                .policy.probe_limit_ms = (uint64_t)busy->timeout_ms,
                                .is_busy_check = true};
    subject->process_owner = process_owner_of(subject, &watched);
    owner->busy = subject;
    checks->hooks.probing(name, checks->hooks.data);
    if (busy->port == NULL) begin_command(subject, &watched, busy->command, busy->n_command);
    else
        begin_port_probe(subject, &watched, busy->port, (struct probe_options){.path = busy->path});
}

/* ---------------------------------------------------------------- adding and removing processes */

static struct subject *add_subject(struct child_checks *checks, const char *name,
                                   const struct manager_watched *watched)
{
    struct subject *subject = g_new0(struct subject, 1);
    subject->checks = checks;
    subject->identity.epoch = watched->epoch;
    subject->identity.incarnation = watched->incarnation;
    subject->deadline_ms = UINT64_MAX;
    g_strlcpy(subject->identity.name, name, sizeof subject->identity.name);
    check_open(&subject->policy, watched->status->status_text);
    subject->policy.ready_has_passed = watched->status->awaits_health;
    g_hash_table_insert(checks->subjects, subject->identity.name, subject);
    return subject;
}

static void enter_phase(struct subject *subject, const struct manager_watched *watched)
{
    struct check *policy = &subject->policy;
    const Brood__ChildSpec *spec = watched->assignment->spec;
    uint64_t since_ms = watched->started_ms;
    uint64_t now_ms = clock_boot_ms();
    uint64_t seed = restart_seed(subject->identity.name, watched->epoch, watched->incarnation);
    /* The mark may come from a previous agent, or from a failed reload. */
    if (status_is_marked_unready(watched->status)) policy->is_marked = true;
    switch (watched->watch) {
    case WATCH_READINESS: check_enter(policy, CHECK_READINESS, spec, since_ms, seed, now_ms); break;
    case WATCH_HEALTH: check_enter(policy, CHECK_HEALTH, spec, since_ms, seed, now_ms); break;
    case WATCH_RELOADING: check_enter_reloading(policy, spec, since_ms, now_ms); break;
    case WATCH_RELOADED: check_enter_reloaded(policy, spec, since_ms, now_ms); break;
    case WATCH_NOTHING:
    case WATCH_QUIETLY: check_enter(policy, CHECK_QUIET, spec, since_ms, seed, now_ms); break;
    }
}

void child_checks_update(struct child_checks *checks, const char *name)
{
    struct manager_watched watched = checks->hooks.watched(name, checks->hooks.data);
    struct subject *subject = g_hash_table_lookup(checks->subjects, name);
    bool same = subject != NULL && subject->identity.epoch == watched.epoch &&
                subject->identity.incarnation == watched.incarnation;
    if (subject != NULL && (watched.watch == WATCH_NOTHING || !same)) {
        g_hash_table_remove(checks->subjects, name);
        subject = NULL;
    }
    if (watched.watch != WATCH_NOTHING) {
        if (subject == NULL) subject = add_subject(checks, name, &watched);
        enter_phase(subject, &watched);
        if (watched.assignment->check_index > watched.status->checked_index)
            check_request(&subject->policy, watched.assignment->check_index, clock_boot_ms());
        if (watched.watch == WATCH_QUIETLY || watched.watch == WATCH_RELOADING ||
            subject->policy.next_ms != UINT64_MAX)
            cancel_probe(subject);
        subject->request_is_old = true;
        set_deadline(subject, check_deadline_ms(&subject->policy));
    }
    arm_timer(checks);
}

void child_checks_set_frozen(struct child_checks *checks, const char *name, bool frozen)
{
    struct subject *subject = g_hash_table_lookup(checks->subjects, name);
    if (subject == NULL) return;
    check_set_frozen(&subject->policy, frozen, clock_boot_ms());
    set_deadline(subject, check_deadline_ms(&subject->policy));
    arm_timer(checks);
}

void child_checks_excuse_delay(struct child_checks *checks, const char *name, uint64_t lost_ms)
{
    struct subject *subject = g_hash_table_lookup(checks->subjects, name);
    if (subject == NULL) return;
    check_excuse_delay(&subject->policy, lost_ms);
    set_deadline(subject, check_deadline_ms(&subject->policy));
    arm_timer(checks);
}

void child_checks_attach(struct child_checks *checks, const struct warden_identity *identity,
                         int socket)
{
    struct subject *subject = find_again(checks, identity);
    struct manager_watched watched = checks->hooks.watched(identity->name, checks->hooks.data);
    if (subject == NULL || subject->notify != NULL || watched.watch == WATCH_NOTHING) {
        close(socket);
        return;
    }
    struct process_owner process_owner = process_owner_of(subject, &watched);
    subject->notify =
        notify_open(checks->loop, socket, &process_owner, on_notification,
                    status_has_runner_process(watched.status) ? on_report : NULL, subject);
}

void child_checks_drain(struct child_checks *checks, const struct warden_identity *identity)
{
    struct subject *subject = find_again(checks, identity);
    if (subject == NULL || subject->notify == NULL) return;
    struct manager_watched watched = checks->hooks.watched(identity->name, checks->hooks.data);
    bool has_runner = watched.status != NULL && watched.status->runner != NULL;
    if (has_runner || watched.watch == WATCH_READINESS) notify_drain(subject->notify);
}

void child_checks_set_address(struct child_checks *checks, const char *address)
{
    g_free(checks->address);
    checks->address = address_without_brackets(address);
    g_strfreev(resolver_peek(checks->address).addresses); /* the first check needs the result */
}

struct child_checks *child_checks_open(uv_loop_t *loop, const struct warden_facts *warden,
                                       struct launch *launch,
                                       const struct child_checks_hooks *hooks)
{
    struct child_checks *checks = g_new0(struct child_checks, 1);
    checks->loop = loop;
    checks->warden = warden;
    checks->launch = launch;
    checks->accounts = job_pool_open(loop, ACCOUNT_LOOKUP_THREADS);
    checks->hooks = *hooks;
    deadline_open(&checks->timer, loop, on_deadline, checks);
    checks->subjects = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, subject_free);
    checks->owners = port_owners_new();
    checks->due = g_tree_new_full(compare_due, NULL, NULL, NULL);
    return checks;
}

void child_checks_close(struct child_checks *checks)
{
    if (checks == NULL) return;
    g_hash_table_destroy(checks->subjects);
    job_pool_close(checks->accounts);
    g_tree_destroy(checks->due);
    port_owners_free(checks->owners);
    g_free(checks->address);
    deadline_close_and_free(&checks->timer);
}

GHashTable *child_checks_connections(struct child_checks *checks)
{
    return probes_connections(checks->loop);
}
