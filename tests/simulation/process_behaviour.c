#include "tests/simulation/process_behaviour.h"
#include "tests/simulation/scheduled_jobs.h"

static unsigned crashes_one_in;

void process_behaviour_crashes(unsigned one_in)
{
    crashes_one_in = one_in;
}

bool process_may_overlap(const char *name)
{
    return random_of(name) / 101 % 6 == 1;
}

bool process_crashes_without_lease(const char *name)
{
    return crashes_one_in > 0 && random_of(name) / 607 % 2 == 0;
}

struct process_behaviour process_behaviour(const char *name, uint64_t epoch, uint32_t incarnation)
{
    char words[128];
    g_snprintf(words, sizeof words, "%s/%" G_GUINT64_FORMAT "/%u", name, epoch, incarnation);
    uint64_t drawn = random_of(words), name_hash = random_of(name);
    struct process_behaviour behaviour = {.lives = MOMENT_NEVER};
    /* The name alone decides whether it ignores SIGTERM and whether it forks. */
    behaviour.ignores_sigterm = name_hash % 6 == 0;
    behaviour.grandchildren = name_hash / 6 % 4 == 0 ? 1 + (unsigned)(name_hash / 24 % 2) : 0;
    /* Of one start. */
    behaviour.stops_within =
        MILLISECOND + drawn % (name_hash / 64 % 3 == 0 ? 3 * SECOND : 80 * MILLISECOND);
    if (g_str_has_prefix(name, SCHEDULED_PREFIX)) { /* some outlast their next due time */
        behaviour.lives = MILLISECOND + drawn / 3000 % (drawn / 7 % 4 == 0 ? 8 * SECOND : SECOND);
        behaviour.code = drawn / 11 % 5 == 0;
    } else if (crashes_one_in > 0 && drawn / 7 % crashes_one_in == 0) {
        behaviour.lives = drawn / 1000 % 3 == 0 ? 20 * MILLISECOND + drawn / 3000 % SECOND
                                                : SECOND + drawn / 3000 % (40 * SECOND);
        behaviour.code = drawn / 11 % 5 == 0 ? 0 : 1;
    }
    return behaviour;
}
