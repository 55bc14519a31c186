/* dns_answer.h — answers one query for the zone "brood." (docs/guides/discovery.md). ldns reads and
 * writes the packets. Pure. */
#ifndef BROOD_DISCOVERY_DECIDE_DNS_ANSWER_H
#define BROOD_DISCOVERY_DECIDE_DNS_ANSWER_H

#include "discovery/decide/members.h"

#define DNS_QUERY_BYTES_MAX 1232 /* a question has 271 at most; the rest is for EDNS options */

struct dns_query {
    const uint8_t *bytes;
    size_t size;
    bool over_tcp;
    bool may_wait;  /* for members and hosts that are not known yet */
    uint32_t ttl_s; /* of the records */
    uint32_t turn;  /* decides which member comes first */
};

struct host {
    enum {
        HOST_PENDING, /* the result is expected soon */
        HOST_FAILED,  /* the resolver does not answer */
        HOST_KNOWN,
    } outcome;
    /* HOST_KNOWN: numeric and NULL-terminated; none if the name does not exist. */
    const char *const *addresses;
};

/* Resolves the addresses of members that are host names outside the zone. */
struct hosts_source {
    /* `name` is in lower case. The result is borrowed until the next call. */
    struct host (*find)(const char *name, void *data);
    void *data;
};

struct dns_sources {
    struct members_source members;
    struct hosts_source hosts;
};

enum dns_outcome {
    DNS_ANSWERED, /* `*encoded` is set, and the caller frees it */
    DNS_WAITS,    /* call again when a source has been updated */
    DNS_IGNORED,  /* it is not a query */
};
enum dns_outcome dns_answer(const struct dns_query *query, const struct dns_sources *sources,
                            GBytes **encoded);

#endif
