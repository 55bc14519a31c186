#include "tests/simulation/network.h"
#include "tests/simulation/coverage.h"
#include <string.h>

#define LATENCY_US 200
#define JITTER_US 600

static struct {
    unsigned cuts[NETWORK_MACHINES_MAX][NETWORK_MACHINES_MAX];
    moment last[NETWORK_MACHINES_MAX][NETWORK_MACHINES_MAX]; /* delivery of a stream's last one */
    moment delays[NETWORK_MACHINES_MAX][NETWORK_MACHINES_MAX];
    moment healed[NETWORK_MACHINES_MAX][NETWORK_MACHINES_MAX];
    struct network_conditions conditions;
    moment conditions_since;
} network;

void network_open(void)
{
    memset(&network, 0, sizeof network);
}

void network_cut(unsigned from, unsigned to)
{
    network.cuts[from][to]++;
}

void network_heal(unsigned from, unsigned to)
{
    g_assert(network.cuts[from][to] > 0);
    network.cuts[from][to]--;
    network.healed[from][to] = world_now();
}

bool network_is_cut(unsigned from, unsigned to)
{
    return network.cuts[from][to] > 0;
}

void network_change_delay(unsigned from, unsigned to, moment delay, bool add)
{
    if (add) {
        network.delays[from][to] += delay;
    } else {
        network.delays[from][to] -= delay;
        network.healed[from][to] = world_now();
    }
}

bool network_is_good_since(unsigned from, unsigned to, moment since)
{
    return !network_is_cut(from, to) && network.healed[from][to] <= since &&
           network.delays[from][to] == 0 && network.conditions.delay_max == 0 &&
           network.conditions.lost == 0 && network.conditions_since <= since;
}

void network_set_conditions(const struct network_conditions *conditions)
{
    network.conditions = *conditions;
    network.conditions_since = world_now();
}

bool network_duplicates(void)
{
    return network.conditions.duplicated > 0 &&
           random_happens(RANDOM_NETWORK, network.conditions.duplicated);
}

bool network_send(unsigned from, unsigned to, enum network_way way, struct process *receiver,
                  void (*deliver)(void *data), void (*discard)(void *data), void *data)
{
    const struct network_conditions *conditions = &network.conditions;
    bool lost = way == NETWORK_MESSAGE && conditions->lost > 0 &&
                random_happens(RANDOM_NETWORK, conditions->lost);
    if (network.cuts[from][to] > 0 || lost) {
        if (lost) coverage_count(COVERED_MESSAGE_LOST);
        if (discard != NULL) discard(data);
        return false;
    }
    moment at = world_now() + LATENCY_US + random_below(RANDOM_NETWORK, JITTER_US);
    at += network.delays[from][to];
    if (conditions->delay_max > 0) at += random_below(RANDOM_NETWORK, conditions->delay_max);
    if (way == NETWORK_STREAM) {
        at = MAX(at, network.last[from][to] + 1);
        network.last[from][to] = at;
    }
    world_at(at, receiver, deliver, discard, data);
    return true;
}
