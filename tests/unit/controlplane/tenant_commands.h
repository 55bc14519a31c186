/* tenant_commands.h — random commands of the tenant "shop" in test_tenants.c. Most of each command
 * is within the tenant's scope, so that a single check decides about the rest. */
#ifndef BROOD_TESTS_UNIT_CONTROLPLANE_TENANT_COMMANDS_H
#define BROOD_TESTS_UNIT_CONTROLPLANE_TENANT_COMMANDS_H

#include "tests/unit/raft_fsm/build.h"

/* The tenant's supervisor, group, prefix and user all have this name. */
#define INTRUDER "shop"

struct draw {
    GRand *random;
    const struct state *state;
    const char *token; /* the id of the tenant's token, which it never revokes */
};

/* Whether random_tenant_command makes commands of this kind. */
bool tenant_proposes(Brood__Command__KindCase kind);
/* A command without a caller, for message_free. */
Brood__Command *random_tenant_command(const struct draw *draw);

#endif
