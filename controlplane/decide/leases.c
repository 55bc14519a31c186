#include "controlplane/decide/leases.h"
#include <glib.h>

#define JUMP_MS 1000 /* a tick comes every 100 ms; a gap this long means that the loop stalled */

struct lease {
    char *node;
    uint64_t session, granted_ms;
    uint64_t heard_ms; /* the last renewal that this leader saw, or 0 */
    int64_t lease_ms;
    bool over; /* leases_each has reported it */
    struct agent_stall stall;
};

struct leases {
    GPtrArray *items; /* owns them */
    GHashTable *by_node;
    int64_t lease_ms, kill_budget_ms;
    uint64_t ticked_ms;
    uint64_t first_silence_ms; /* no lease turns silent before */
};

static void lease_free(void *data)
{
    struct lease *lease = data;
    g_free(lease->node);
    g_free(lease);
}

struct leases *leases_new(void)
{
    struct leases *leases = g_new0(struct leases, 1);
    leases->items = g_ptr_array_new_with_free_func(lease_free);
    leases->by_node = g_hash_table_new(g_str_hash, g_str_equal);
    return leases;
}

void leases_free(struct leases *leases)
{
    if (leases == NULL) return;
    g_hash_table_unref(leases->by_node);
    g_ptr_array_unref(leases->items);
    g_free(leases);
}

void leases_configure(struct leases *leases, int64_t lease_ms, int64_t kill_budget_ms)
{
    leases->lease_ms = lease_ms;
    leases->kill_budget_ms = MAX(leases->kill_budget_ms, kill_budget_ms);
}

void leases_clear(struct leases *leases)
{
    g_hash_table_remove_all(leases->by_node);
    g_ptr_array_set_size(leases->items, 0);
    leases->ticked_ms = leases->first_silence_ms = 0;
}

static struct lease *find(const struct leases *leases, const char *node)
{
    return g_hash_table_lookup(leases->by_node, node);
}

/* By then two renewals, a fifth apart each, have not come. */
static uint64_t silence_ms(const struct lease *lease)
{
    return lease->granted_ms + (uint64_t)(lease->lease_ms * 3 / 5);
}

void leases_grant(struct leases *leases, const char *node, uint64_t session, uint64_t now_ms)
{
    struct lease *lease = find(leases, node);
    if (lease == NULL) {
        lease = g_new0(struct lease, 1);
        lease->node = g_strdup(node);
        g_ptr_array_add(leases->items, lease);
        g_hash_table_insert(leases->by_node, lease->node, lease);
    }
    /* A shorter lease than the one before does not shorten what the agent already holds. */
    uint64_t old_end = lease->granted_ms + (uint64_t)lease->lease_ms;
    if (lease->session != session) {
        lease->heard_ms = 0;
        lease->stall = (struct agent_stall){.stalled_ms = 0};
    }
    lease->session = session;
    lease->over = false;
    lease->granted_ms = now_ms;
    lease->lease_ms = leases->lease_ms;
    if (old_end > now_ms + (uint64_t)lease->lease_ms) lease->lease_ms = (int64_t)(old_end - now_ms);
    leases->first_silence_ms = MIN(leases->first_silence_ms, silence_ms(lease));
}

bool leases_renew(struct leases *leases, const char *node, uint64_t session, uint64_t now_ms)
{
    const struct lease *lease = find(leases, node);
    if (lease != NULL && lease->session == session && lease->over) return false;
    leases_grant(leases, node, session, now_ms);
    find(leases, node)->heard_ms = now_ms;
    return true;
}

void leases_note_stall(struct leases *leases, const char *node, uint64_t session,
                       const struct agent_stall *stall)
{
    struct lease *lease = find(leases, node);
    if (lease != NULL && lease->session == session) lease->stall = *stall;
}

const struct agent_stall *leases_stall(const struct leases *leases, const char *node,
                                       uint64_t session)
{
    const struct lease *lease = find(leases, node);
    bool known = lease != NULL && lease->session == session;
    return known && (lease->stall.stalled_ms > 0 || lease->stall.waited_ms > 0) ? &lease->stall
                                                                                : NULL;
}

bool leases_has_heard(const struct leases *leases, const char *node, uint64_t session)
{
    const struct lease *lease = find(leases, node);
    return lease != NULL && lease->session == session && lease->heard_ms != 0;
}

char *agent_stall_describe(const struct agent_stall *stall)
{
    const char *what = stall->waits_for;
    if (stall->stalled_ms > 0) {
        return g_strdup_printf("its agent hangs%s%s: nothing is started or stopped here, what runs "
                               "goes on",
                               what[0] != '\0' ? ", " : "", what);
    }
    return g_strdup_printf("%s takes %" G_GINT64_FORMAT " s already", what,
                           stall->waited_ms / 1000);
}

void leases_forget(struct leases *leases, const char *node)
{
    struct lease *lease = find(leases, node);
    if (g_hash_table_remove(leases->by_node, node)) g_ptr_array_remove_fast(leases->items, lease);
}

uint64_t lease_over_ms(int64_t lease_ms, int64_t kill_budget_ms)
{
    return (uint64_t)(lease_ms + lease_ms / 50 + kill_budget_ms);
}

static uint64_t end_ms(const struct leases *leases, const struct lease *lease)
{
    return lease->granted_ms + lease_over_ms(lease->lease_ms, leases->kill_budget_ms);
}

uint64_t leases_end_ms(const struct leases *leases, const char *node, uint64_t session)
{
    const struct lease *lease = find(leases, node);
    return lease != NULL && lease->session == session ? end_ms(leases, lease) : 0;
}

static bool is_silent(const struct lease *lease, uint64_t now_ms)
{
    return now_ms >= silence_ms(lease);
}

bool leases_may_have_heard(const struct leases *leases, const char *node, uint64_t session,
                           int64_t within_ms, uint64_t now_ms)
{
    const struct lease *lease = find(leases, node);
    if (lease == NULL || lease->session != session) return false;
    if (lease->heard_ms == 0) return !is_silent(lease, now_ms);
    return within_ms > 0 && now_ms < lease->heard_ms + (uint64_t)within_ms;
}

void leases_tick(struct leases *leases, uint64_t now_ms)
{
    bool jumped = leases->ticked_ms != 0 && now_ms > leases->ticked_ms + JUMP_MS;
    leases->ticked_ms = now_ms;
    for (guint i = 0; jumped && i < leases->items->len; i++) {
        struct lease *lease = g_ptr_array_index(leases->items, i);
        if (!lease->over) lease->granted_ms = now_ms;
    }
}

void leases_each(struct leases *leases, uint64_t now_ms, lease_visitor visit, void *data)
{
    leases_tick(leases, now_ms);
    leases->first_silence_ms = UINT64_MAX;
    for (guint i = 0; i < leases->items->len; i++) {
        struct lease *lease = g_ptr_array_index(leases->items, i);
        enum lease_state state = LEASE_RUNS;
        if (now_ms >= end_ms(leases, lease)) {
            state = LEASE_OVER;
            lease->over = true;
        } else if (is_silent(lease, now_ms)) {
            state = LEASE_SILENT;
        }
        leases->first_silence_ms = MIN(leases->first_silence_ms, silence_ms(lease));
        visit(lease->node, lease->session, state, data);
    }
}

bool leases_all_run(const struct leases *leases, uint64_t now_ms)
{
    return now_ms < leases->first_silence_ms;
}

/* ---- the brake */

#define MISSING_MIN 3

bool brake_tick(struct brake *brake, uint64_t now_ms, const struct brake_count *count)
{
    g_assert(count->missing <= count->nodes);
    bool mass = count->missing >= MISSING_MIN && 2 * count->missing > count->nodes;
    if (!mass) brake->spent = false;
    if (brake->until_ms != 0) {
        if (now_ms < brake->until_ms && count->missing > 0) return true;
        brake->until_ms = 0;
        brake->spent = mass;
        return false;
    }
    if (!mass || count->over == 0 || brake->spent) return false;
    brake->until_ms = now_ms + BRAKE_MS;
    return true;
}

/* ---- the era watch */

bool era_watch_tick(struct era_watch *watch, const struct state *state, uint64_t now_ms)
{
    struct era era = state_era(state);
    struct cluster_settings settings = state_settings(state);
    if (!era.settling) {
        *watch = (struct era_watch){.number = 0};
        return false;
    }
    if (watch->number != era.number)
        *watch = (struct era_watch){.number = era.number, .since_ms = now_ms};
    return now_ms >= watch->since_ms + lease_over_ms(settings.lease_ms, settings.kill_budget_ms);
}
