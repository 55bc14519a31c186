#include "tests/simulation/key_checks.h"
#include "lib/base/each.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/worker_places.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/state_checks.h"
#include "tests/simulation/world.h"
#include <string.h>

struct parameter_change {
    unsigned value;
    uint64_t index;
};

struct watched_key {
    const char *name;
    bool is_waiting, is_admitted; /* neither: it is asleep */
    bool is_awaited;              /* while it is waiting */
    GArray *changes;              /* struct parameter_change, in the order of the log */
    /* Of its newest epoch that was launched: */
    uint64_t epoch;
    guint change; /* the position in `changes` of its value */
};

static struct {
    GArray *keys; /* struct watched_key */
    unsigned max_running;
} checks;

void key_checks_open(void)
{
    checks.keys = g_array_new(FALSE, FALSE, sizeof(struct watched_key));
    checks.max_running = 0;
}

void key_checks_close(void)
{
    EACH_ELEMENT (struct watched_key, key, checks.keys)
        g_array_unref(key->changes);
    g_array_unref(checks.keys);
}

void key_checks_watch(const char *name, unsigned max_running)
{
    struct watched_key key = {.name = name,
                              .changes = g_array_new(FALSE, TRUE, sizeof(struct parameter_change))};
    g_array_set_size(key.changes, 1); /* the default */
    g_array_append_val(checks.keys, key);
    checks.max_running = max_running;
}

static struct watched_key *find_key(const char *name)
{
    EACH_ELEMENT (struct watched_key, key, checks.keys)
        if (strcmp(key->name, name) == 0) return key;
    return NULL;
}

/* ---- max_running */

/* The limit may be exceeded for a while when a silent node returns, and by a release's trial. A
 * key that a child waits for may get a lent place. */
static void check_places(const struct state *state)
{
    const char *admitted = NULL;
    unsigned holders = 0, limit = checks.max_running;
    EACH_ELEMENT (struct watched_key, key, checks.keys) {
        const struct child_record *worker = state_child(state, key->name);
        bool is_waiting = worker != NULL && worker->rare->awaits_place;
        bool holds_place =
            worker != NULL && worker_holds_place(worker) && !worker->rare->woken_for_trial;
        if (is_waiting && !key->is_waiting)
            coverage_count(worker->rare->woken_for_alarm ? COVERED_ALARM_QUEUED
                                                         : COVERED_REQUEST_QUEUED);
        if (holds_place && !key->is_admitted) admitted = key->name;
        bool borrows = key->is_awaited || state_is_awaited(state, key->name);
        if (holds_place && !key->is_admitted && borrows)
            limit = 2 * checks.max_running + CHAIN_PLACES;
        key->is_awaited = worker != NULL && worker->rare->is_awaited;
        holders += holds_place;
        key->is_waiting = is_waiting;
        key->is_admitted = worker != NULL && !is_waiting;
    }
    if (admitted != NULL && holders > limit)
        world_fail("%s has got a place, and now %u workers have one, despite a max_running of %u",
                   admitted, holders, checks.max_running);
}

/* ---- parameters */

static const struct parameter_change *change_at(const struct watched_key *key, guint position)
{
    return &g_array_index(key->changes, struct parameter_change, position);
}

/* Returns the length of `changes` if the key has never had the value. */
static guint find_change(const struct watched_key *key, unsigned value)
{
    guint position = 0;
    while (position < key->changes->len && change_at(key, position)->value != value)
        position++;
    return position;
}

static void follow_request(const struct state *state, const Brood__KeyRequest *request)
{
    if (request->n_parameters == 0) return;
    g_autofree char *name = key_name(request->service, request->key);
    struct watched_key *key = find_key(name);
    struct parameter_change change = {(unsigned)strtoul(request->parameters[0]->value, NULL, 10),
                                      state_index(state)};
    /* The repeat of a request has the same Idempotency-Key, so it must have no effect. */
    if (find_change(key, change.value) < key->changes->len) return;
    g_array_append_val(key->changes, change);
    uint64_t epoch;
    unsigned node;
    if (checks_is_running(name, &epoch, &node)) coverage_count(COVERED_PARAMETER_CHANGED);
}

void key_checks_applied(const struct state *state, const Brood__Command *command)
{
    check_places(state);
    if (command->kind_case == BROOD__COMMAND__KIND_KEY_REQUEST)
        follow_request(state, command->key_request);
}

void key_checks_launched(const struct warden_identity *identity, char *const *variables)
{
    struct watched_key *key = find_key(identity->name);
    if (key == NULL) return;
    const char *text = g_environ_getenv((char **)variables, "BROOD_PARAM_BUILD");
    guint position = text != NULL ? find_change(key, (unsigned)strtoul(text, NULL, 10)) : G_MAXUINT;
    if (position >= key->changes->len) {
        world_fail("%s starts without a parameter that was committed", key->name);
        return;
    }
    /* An epoch is the index of its assignment. */
    if (position + 1 < key->changes->len && change_at(key, position + 1)->index <= identity->epoch)
        world_fail("%s starts with the parameter %s, which was replaced before its assignment",
                   key->name, text);
    if (identity->epoch < key->epoch) return;
    if (position != key->change && version_committed(key->name) != 0)
        coverage_count(COVERED_PARAMETER_WITH_STATE);
    key->epoch = identity->epoch;
    key->change = position;
}

/* ---- in the end */

char *key_checks_unsettled(void)
{
    unsigned living = 0;
    EACH_ELEMENT (const struct watched_key, key, checks.keys) {
        uint64_t epoch;
        unsigned node;
        if (!checks_is_running(key->name, &epoch, &node)) continue;
        living++;
        guint newest = key->changes->len - 1;
        if (epoch == key->epoch && key->change != newest)
            return g_strdup_printf("%s runs with the parameter %u instead of %u", key->name,
                                   change_at(key, key->change)->value,
                                   change_at(key, newest)->value);
    }
    if (living <= checks.max_running) return NULL;
    return g_strdup_printf("%u workers live, despite a max_running of %u", living,
                           checks.max_running);
}
