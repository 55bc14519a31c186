/* fake_channel.c — agent/messages/channel.h for simulated programs, whose habits decide whether
 * they hand their state over. Also checks the guarantees in fake_channel.h. */
#include "tests/simulation/fake_channel.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/kernel_internal.h"
#include "tests/simulation/node.h"
#include <string.h>

#define READS_LATE (8 * SECOND)

/* The state that waits for a name's next process. */
struct waiting {
    uint64_t index, create_index;
    char *text;
};

static struct {
    GHashTable *read;    /* "name/epoch/incarnation" → the state that this process has read */
    GHashTable *unread;  /* the same → how many it has not read yet */
    GHashTable *waiting; /* name → struct waiting */
} world;

static void waiting_free(void *data)
{
    struct waiting *waiting = data;
    g_free(waiting->text);
    g_free(waiting);
}

void fake_channels_open(void)
{
    world.read = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    world.unread = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    world.waiting = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, waiting_free);
}

void fake_channels_close(void)
{
    g_hash_table_unref(world.read);
    g_hash_table_unref(world.unread);
    g_hash_table_unref(world.waiting);
}

/* ---- the programs */

struct channel_call {
    struct agent_node *node;
    struct warden_identity identity;
    char *text; /* the state to deliver; NULL for a handoff request */
    bool cancelled;
    channel_done done;
    void *data;
    enum channel_outcome outcome;
    struct channel_line line;
    char *response;
};

static char *words_of(const struct warden_identity *identity, const char *what)
{
    return g_strdup_printf("%s/%" G_GUINT64_FORMAT "/%u%s", identity->name, identity->epoch,
                           identity->incarnation, what);
}

static bool lives(const struct agent_node *node, const struct warden_identity *identity)
{
    const struct cgroup *cgroup = kernel_find_cgroup(node->kernel, identity);
    for (guint i = 0; cgroup != NULL && i < cgroup->tasks->len; i++) {
        const struct task *task = cgroup->tasks->pdata[i];
        if (task->main && task->executed && !task->dying && !task->ended) return true;
    }
    return false;
}

static void call_free(void *data)
{
    struct channel_call *call = data;
    g_free(call->text);
    g_free(call->response);
    g_free(call);
}

static void finish(void *data)
{
    struct channel_call *call = data;
    if (!call->cancelled) {
        bool dead = !lives(call->node, &call->identity) && call->outcome == CHANNEL_DONE;
        call->done(dead ? CHANNEL_ENDED : call->outcome, dead ? NULL : &call->line, call->data);
    }
    call_free(call);
}

static void count_unread(const struct warden_identity *identity, int more)
{
    char *words = words_of(identity, "");
    int count = GPOINTER_TO_INT(g_hash_table_lookup(world.unread, words)) + more;
    g_hash_table_replace(world.unread, words, GINT_TO_POINTER(count));
}

static void read_state(void *data)
{
    struct channel_call *call = data;
    count_unread(&call->identity, -1);
    if (lives(call->node, &call->identity)) {
        g_hash_table_replace(world.read, words_of(&call->identity, ""), g_strdup(call->text));
        trace("n%u: %s reads %s", call->node->number, call->identity.name, call->text);
    }
    call_free(call);
}

static struct channel_call *call_new(const struct channel_order *order)
{
    struct channel_call *call = g_new0(struct channel_call, 1);
    const Brood__ChildStatus *status;
    call->node = node_of_process(world_current());
    status = supervisor_status(call->node->running->supervisor, order->name);
    g_strlcpy(call->identity.name, order->name, sizeof call->identity.name);
    call->identity.epoch = order->epoch;
    call->identity.incarnation = status != NULL ? status->incarnation : 0;
    call->done = order->done;
    call->data = order->data;
    return call;
}

static bool has_channel(const char *name)
{
    const struct agent_node *node = node_of_process(world_current());
    const Brood__Assignment *assignment = supervisor_assignment(node->running->supervisor, name);
    return assignment != NULL && assignment->spec->channel;
}

void channels_set_gate(struct channels *channels, bool (*is_open)(const char *name, void *data),
                       void *data)
{
    (void)channels, (void)is_open, (void)data;
}

/* There are no callers. check_gate_closed covers what one would meet. */
bool channel_has_calls(struct channels *channels, const char *name)
{
    (void)channels, (void)name;
    return false;
}

void channel_expire_calls(struct channels *channels, const char *name)
{
    (void)channels, (void)name;
}

static void check_gate_closed(const struct channel_order *order)
{
    if (supervisor_admits_calls(node_of_process(world_current())->running->supervisor, order->name))
        world_fail("%s takes calls while it is sent %s", order->name, order->type);
}

struct channel_call *channel_send(struct channels *channels, const struct channel_order *order,
                                  enum channel_outcome *refusal)
{
    *refusal = CHANNEL_NONE;
    if (!has_channel(order->name)) return NULL;
    check_gate_closed(order);
    struct channel_call *call = call_new(order), *reading = call_new(order);
    g_autofree char *words = words_of(&call->identity, "/reads");
    uint64_t drawn = random_of(words);
    (void)channels;
    reading->text = g_strndup(order->value.text, order->value.size);
    count_unread(&call->identity, 1);
    world_in(drawn % 10 == 0 ? READS_LATE : drawn / 10 % SECOND, NULL, read_state, call_free,
             reading);
    loop_turn_in(&call->node->running->loop, MILLISECOND, finish, call_free, call);
    return call;
}

struct channel_call *channel_request(struct channels *channels, const struct channel_order *order,
                                     const char *const *responses, enum channel_outcome *refusal)
{
    static const char *const types[] = {"resume",  "resume", "resume", "resume", "resume",
                                        "restart", "ignore", "",       "resume", "resume"};
    *refusal = CHANNEL_NONE;
    if (!has_channel(order->name)) return NULL;
    check_gate_closed(order);
    struct channel_call *call = call_new(order);
    g_autofree char *words = words_of(&call->identity, "/answers");
    uint64_t drawn = random_of(words);
    moment delay = drawn % 7 == 0 ? drawn / 7 % (3 * SECOND) : drawn / 7 % (200 * MILLISECOND);
    const char *type = types[drawn / 100 % G_N_ELEMENTS(types)];
    (void)channels;
    (void)responses;
    g_strlcpy(call->line.type, type, sizeof call->line.type);
    call->response = g_strdup_printf("\"%s at %" G_GUINT64_FORMAT "\"", words, world_now());
    call->line.state = (struct json_text){call->response, strlen(call->response)};
    if (type[0] == '\0' || delay > order->timeout_ms * MILLISECOND) {
        call->outcome = CHANNEL_TIMEOUT;
        delay = order->timeout_ms * MILLISECOND;
    }
    loop_turn_in(&call->node->running->loop, delay, finish, call_free, call);
    return call;
}

/* Simulated programs get no calls, so any sweep may find them idle. */
bool channel_take_idle(struct channels *channels, const char *name, uint64_t idle_ms)
{
    (void)channels;
    (void)idle_ms;
    g_autofree char *words = g_strdup_printf("%s/idle/%" G_GUINT64_FORMAT, name, world_now());
    return random_of(words) % 12 == 0;
}

/* Simulated programs load a state in the instant in which they read it. */
void channel_send_empty_line(struct channels *channels, const char *name)
{
    (void)channels;
    (void)name;
}

void channel_cancel(struct channel_call *call)
{
    call->cancelled = true;
}

enum channel_unread channel_unread(struct channels *channels, const char *name, uint64_t epoch,
                                   uint32_t incarnation)
{
    struct warden_identity identity = {.epoch = epoch, .incarnation = incarnation};
    (void)channels;
    g_strlcpy(identity.name, name, sizeof identity.name);
    if (!lives(node_of_process(world_current()), &identity)) return CHANNEL_UNREAD_GONE;
    g_autofree char *words = words_of(&identity, "");
    return g_hash_table_lookup(world.unread, words) == NULL ? CHANNEL_UNREAD_NONE
                                                            : CHANNEL_UNREAD_SOME;
}

/* ---- what must be so */

static void begin_to_wait(const struct child_record *child)
{
    struct waiting *waiting = g_new0(struct waiting, 1);
    waiting->index = child->rare->handoff_state_index;
    waiting->create_index = child->create_index;
    waiting->text = g_strdup(stored_state_text(child->stored));
    g_hash_table_replace(world.waiting, g_strdup(child->name), waiting);
    coverage_count(COVERED_HANDOFF_EXPORTED);
}

static void wait_as_copied(const struct child_record *child)
{
    if (child->stored != NULL) begin_to_wait(child);
}

void fake_channels_recovered(const struct state *state)
{
    g_hash_table_remove_all(world.waiting);
    EACH_CHILD (child, walk_children(state, NULL))
        wait_as_copied(child);
}

static void check_delivery(const struct waiting *waiting, const Brood__ChildStatus *status)
{
    struct warden_identity identity = {.epoch = status->epoch};
    g_strlcpy(identity.name, status->name, sizeof identity.name);
    /* The process that read it may have ended before this was reported. */
    while (++identity.incarnation <= status->incarnation) {
        g_autofree char *words = words_of(&identity, "");
        if (g_strcmp0(g_hash_table_lookup(world.read, words), waiting->text) == 0) {
            coverage_count(COVERED_HANDOFF_DELIVERED);
            return;
        }
    }
    world_fail("%s %" G_GUINT64_FORMAT "/%u is said to have its state %s, which nobody has read",
               status->name, status->epoch, status->incarnation, waiting->text);
}

void fake_channels_reported(const struct state *state, const Brood__ChildStatus *status)
{
    const struct child_record *child = state_child(state, status->name);
    const struct waiting *waiting = g_hash_table_lookup(world.waiting, status->name);
    if (child == NULL || child->removing ||
        (waiting != NULL && child->create_index != waiting->create_index)) {
        g_hash_table_remove(world.waiting, status->name);
        waiting = NULL;
    }
    if (child == NULL) return;
    if (child->stored != NULL) {
        if (waiting == NULL || waiting->index != child->rare->handoff_state_index)
            begin_to_wait(child);
        return;
    }
    if (waiting == NULL) return;
    bool has_none =
        status->handoff != NULL && status->handoff->kind == BROOD__HANDOFF_RESPONSE__KIND__RESTART;
    /* The state of a sleeping worker gets its index when the worker wakes. */
    if (waiting->index == 0 ? status->has_handoff_delivered
                            : status->handoff_delivered == waiting->index)
        check_delivery(waiting, status);
    else if (!has_none) world_fail("the state %s of %s was lost", waiting->text, status->name);
    g_hash_table_remove(world.waiting, status->name);
}

char *fake_channels_unsettled(const struct child_record *child)
{
    const struct waiting *waiting = g_hash_table_lookup(world.waiting, child->name);
    bool lost = waiting != NULL && !child->removing &&
                waiting->create_index == child->create_index && child->stored == NULL;
    if (lost) return g_strdup_printf("the state %s of %s was lost", waiting->text, child->name);
    if (child->rare->handoff_index != 0)
        return g_strdup_printf("%s is asked for its state", child->name);
    if (child->state == BROOD__CHILD_STATE__RUNNING && child->stored != NULL)
        return g_strdup_printf("%s was not given its state", child->name);
    return NULL;
}
