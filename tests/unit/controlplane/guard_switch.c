/* guard_switch.c — how a test program takes a countermeasure out. */
#include "controlplane/peers/guard_switch.h"

#include <glib.h>
#include <stdlib.h>
#include <string.h>

#ifndef BROOD_GUARD_REMOVABLE
#error "this file does not belong to the program"
#endif

bool raft_guard_enabled(enum raft_guard_hazard hazard)
{
#define RAFT_GUARD_TEXT(name) [RAFT_GUARD_##name] = #name,
    static const char *const names[] = {RAFT_GUARD_HAZARDS(RAFT_GUARD_TEXT)};
#undef RAFT_GUARD_TEXT
    const char *without = getenv("BROOD_TEST_WITHOUT_GUARD");
    bool known = without == NULL || strcmp(without, "all") == 0;
    for (size_t i = 0; i < G_N_ELEMENTS(names) && !known; i++)
        known = strcmp(without, names[i]) == 0;
    if (!known) g_error("BROOD_TEST_WITHOUT_GUARD=%s: there is no such hazard", without);
    return without == NULL || (strcmp(without, "all") != 0 && strcmp(without, names[hazard]) != 0);
}
