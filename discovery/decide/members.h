/* members.h — the members of a name or a group, as DNS and templates look them up. */
#ifndef BROOD_DISCOVERY_DECIDE_MEMBERS_H
#define BROOD_DISCOVERY_DECIDE_MEMBERS_H

#include "lib/model/schema/api.pb-c.h"
#include <glib.h>
#include <string.h>

enum members_of {
    MEMBERS_OF_NAME,
    MEMBERS_OF_GROUP,
    MEMBERS_OF_CLUSTER, /* its services, whether ready or not; each has only a valid name */
};

struct members {
    enum {
        MEMBERS_UNKNOWN, /* no server has responded yet */
        MEMBERS_DENIED,  /* the token may not read them */
        MEMBERS_ABSENT,  /* there is no such name or group */
        MEMBERS_FOUND,   /* it exists, but may have no ready member */
    } outcome;
    /* The ready members, sorted by name. Each has a name and an address. */
    Brood__Name *const *ready;
    size_t count;
    /* If the name resolves to the child or registered name itself: that one, whether it is ready or
     * not. NULL otherwise, or if it has no address. */
    const Brood__Name *own;
    /* With MEMBERS_UNKNOWN: it did not exist when the servers last listed all names. */
    bool is_unlisted;
};

struct members_source {
    /* `name` is valid (lib/model/spec/spec.h), or NULL for the cluster. The result is borrowed
     * until the caller returns to the event loop; further calls do not invalidate it. */
    struct members (*find)(enum members_of kind, const char *name, void *data);
    void *data;
};

/* On a silent node a child is `unknown`, and so not ready, long before the lease ends. */
static inline bool member_is_ready(const Brood__Name *member)
{
    return member->address != NULL && member->state == BROOD__CHILD_STATE__RUNNING && member->ready;
}

/* 0: it has no such port. */
static inline uint16_t member_port(const Brood__Name *member, const char *label)
{
    for (size_t i = 0; i < member->n_ports; i++)
        if (strcmp(member->ports[i]->key, label) == 0) return (uint16_t)member->ports[i]->value;
    return 0;
}

#endif
