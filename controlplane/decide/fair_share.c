#include "controlplane/decide/fair_share.h"
#include "lib/base/threshold.h"

#define BYTES_MAX ((uint64_t)48 << 20) /* of bodies, and again of responses */
#define WRITES_MAX (6 * SHARE_BULK_WRITE)
#define AGENT_CONNECTIONS_MAX 2048u
#define AGENT_HANDSHAKES_MAX 48
#define ADMIN_CONNECTIONS 8

/* What every client may hold, whatever the others do. So a lane only ever waits for a release by
 * its own client. */
static const uint64_t guaranteed[SHARE_RESOURCES] = {[SHARE_BODY_BYTES] = 64 << 10,
                                                     [SHARE_RESPONSE_BYTES] = 64 << 10,
                                                     [SHARE_WRITES] = 1,
                                                     [SHARE_AGENT_HANDSHAKES] = 1};

struct lane {
    GSequence *steps;
    uint64_t virtual_us; /* the virtual time at which its next step starts */
    uint64_t last_cost_us;
    GSequenceIter *position; /* in `ready`, or NULL */
};

struct share_client {
    struct fair_share *share;
    char *name;
    bool is_admin;
    uint64_t held[SHARE_RESOURCES];
    struct lane lanes[SHARE_LANES];
};

struct fair_share {
    GHashTable *clients; /* by name */
    uint64_t capacity[SHARE_RESOURCES], held[SHARE_RESOURCES];
    GSequence *ready;    /* the lanes with a step that can run, by virtual time */
    uint64_t virtual_us; /* at which the last step started */
};

/* ------------------------------------------------------------------ clients */

static void free_client(void *data)
{
    struct share_client *client = data;
    for (int i = 0; i < SHARE_LANES; i++) {
        g_assert(g_sequence_is_empty(client->lanes[i].steps));
        g_sequence_free(client->lanes[i].steps);
    }
    g_free(client->name);
    g_free(client);
}

void fair_share_set_connections(struct fair_share *share, unsigned connections)
{
    share->capacity[SHARE_AGENT_CONNECTIONS] = MIN(connections / 2, AGENT_CONNECTIONS_MAX);
    share->capacity[SHARE_WATCHES] = connections / 2;
    share->capacity[SHARE_REQUESTS] = connections * 3 / 8;
    share->capacity[SHARE_UNAUTHENTICATED] = MAX(connections / 8, 1);
}

struct fair_share *fair_share_new(unsigned connections)
{
    struct fair_share *share = g_new0(struct fair_share, 1);
    share->clients = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, free_client);
    share->ready = g_sequence_new(NULL);
    share->capacity[SHARE_BODY_BYTES] = BYTES_MAX;
    share->capacity[SHARE_RESPONSE_BYTES] = BYTES_MAX;
    share->capacity[SHARE_WRITES] = WRITES_MAX;
    share->capacity[SHARE_AGENT_HANDSHAKES] = AGENT_HANDSHAKES_MAX;
    fair_share_set_connections(share, connections);
    return share;
}

void fair_share_free(struct fair_share *share)
{
    g_hash_table_unref(share->clients);
    g_sequence_free(share->ready);
    g_free(share);
}

struct share_client *fair_share_client(struct fair_share *share, const char *name, bool is_admin)
{
    struct share_client *client = g_hash_table_lookup(share->clients, name);
    if (client == NULL) {
        client = g_new0(struct share_client, 1);
        client->share = share;
        client->name = g_strdup(name);
        for (int i = 0; i < SHARE_LANES; i++)
            client->lanes[i].steps = g_sequence_new(NULL);
        g_hash_table_insert(share->clients, client->name, client);
    }
    client->is_admin = is_admin;
    return client;
}

static gboolean holds_nothing(void *name, void *value, void *data)
{
    const struct share_client *client = value;
    (void)name;
    (void)data;
    for (int i = 0; i < SHARE_RESOURCES; i++)
        if (client->held[i] > 0) return false;
    return true;
}

void fair_share_sweep(struct fair_share *share)
{
    g_hash_table_foreach_remove(share->clients, holds_nothing, NULL);
}

/* ------------------------------------------------------------------ time */

static int compare_lanes(const void *a, const void *b, void *data)
{
    const struct lane *first = a, *second = b;
    (void)data;
    return (first->virtual_us > second->virtual_us) - (first->virtual_us < second->virtual_us);
}

static int compare_steps(const void *a, const void *b, void *data)
{
    const struct share_step *first = a, *second = b;
    (void)data;
    return (first->order > second->order) - (first->order < second->order);
}

static bool lane_has_capacity(const struct share_client *client, enum share_lane lane)
{
    if (lane == LANE_CONTINUATIONS) return true;
    if (lane == LANE_WRITES && !share_has_capacity(client, SHARE_WRITES)) return false;
    if (lane == LANE_WRITES && client->is_admin) return true; /* it can replace its own token */
    return share_has_capacity(client, SHARE_RESPONSE_BYTES);
}

/* Adds the lane to the ready lanes, or removes it. */
static void review_lane(struct share_client *client, enum share_lane index)
{
    struct fair_share *share = client->share;
    struct lane *lane = &client->lanes[index];
    if (g_sequence_is_empty(lane->steps) || !lane_has_capacity(client, index)) {
        g_clear_pointer(&lane->position, g_sequence_remove);
    } else if (lane->position == NULL) {
        lane->virtual_us = MAX(lane->virtual_us, share->virtual_us); /* idling earns nothing */
        lane->position = g_sequence_insert_sorted(share->ready, lane, compare_lanes, NULL);
    }
}

static struct lane *lane_of(const struct share_step *step)
{
    return &step->client->lanes[step->lane];
}

bool share_step_is_first(const struct share_step *step)
{
    return g_sequence_is_empty(step->client->share->ready) &&
           g_sequence_is_empty(lane_of(step)->steps) && lane_has_capacity(step->client, step->lane);
}

void share_step_enqueue(struct share_step *step)
{
    g_assert(step->position == NULL);
    step->position = g_sequence_insert_sorted(lane_of(step)->steps, step, compare_steps, NULL);
    review_lane(step->client, step->lane);
}

void share_step_dequeue(struct share_step *step)
{
    if (step->position == NULL) return;
    g_clear_pointer(&step->position, g_sequence_remove);
    review_lane(step->client, step->lane);
}

struct share_step *fair_share_next(const struct fair_share *share)
{
    if (g_sequence_is_empty(share->ready)) return NULL;
    const struct lane *lane = g_sequence_get(g_sequence_get_begin_iter(share->ready));
    return g_sequence_get(g_sequence_get_begin_iter(lane->steps));
}

void share_step_charge(const struct share_step *step, uint64_t cost_us)
{
    struct fair_share *share = step->client->share;
    struct lane *lane = lane_of(step);
    lane->virtual_us = MAX(lane->virtual_us, share->virtual_us);
    share->virtual_us = lane->virtual_us;
    /* A stream is charged out of turn, which must not let the virtual time pass a waiting lane. */
    const struct share_step *next = fair_share_next(share);
    if (next != NULL) share->virtual_us = MIN(share->virtual_us, lane_of(next)->virtual_us);
    lane->virtual_us += cost_us;
    lane->last_cost_us = cost_us;
    if (lane->position != NULL) g_sequence_sort_changed(lane->position, compare_lanes, NULL);
}

uint64_t share_step_estimate_us(const struct share_step *step)
{
    return lane_of(step)->last_cost_us;
}

/* ------------------------------------------------------------------ resources */

bool share_has_capacity(const struct share_client *client, enum share_resource resource)
{
    const struct fair_share *share = client->share;
    uint64_t held = client->held[resource];
    if (held < guaranteed[resource]) return true;
    bool is_connection = resource == SHARE_REQUESTS || resource == SHARE_WATCHES;
    if (is_connection && client->is_admin && held < ADMIN_CONNECTIONS) return true;
    return threshold_allows(held, share->held[resource], share->capacity[resource]);
}

static void review_lanes(struct share_client *client, enum share_resource changed)
{
    if (changed != SHARE_RESPONSE_BYTES && changed != SHARE_WRITES) return;
    review_lane(client, LANE_READS);
    review_lane(client, LANE_WRITES);
}

void share_acquire(struct share_client *client, enum share_resource resource, uint64_t amount)
{
    client->held[resource] += amount;
    client->share->held[resource] += amount;
    review_lanes(client, resource);
}

void share_return(struct share_client *client, enum share_resource resource, uint64_t amount)
{
    g_assert(client->held[resource] >= amount);
    client->held[resource] -= amount;
    client->share->held[resource] -= amount;
    review_lanes(client, resource);
}
