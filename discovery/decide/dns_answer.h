/* dns_answer.h — answers one query for the zone "brood." (docs/discovery.md). ldns reads and writes
 * the packets. Pure. */
#ifndef BROOD_DISCOVERY_DECIDE_DNS_ANSWER_H
#define BROOD_DISCOVERY_DECIDE_DNS_ANSWER_H

#include "discovery/decide/members.h"

#define DNS_QUERY_BYTES_MAX 1232 /* a question has 271 at most; the rest is for EDNS options */

struct dns_query {
    const uint8_t *bytes;
    size_t size;
    bool over_tcp;
    bool may_wait;  /* for members that are not known yet; otherwise that is SERVFAIL */
    uint32_t ttl_s; /* of the records */
    uint32_t turn;  /* decides which member comes first */
};

enum dns_outcome {
    DNS_ANSWERED, /* `*encoded` is set, and the caller frees it */
    DNS_WAITS,    /* call again when the source has been updated */
    DNS_IGNORED,  /* it is not a query */
};
enum dns_outcome dns_answer(const struct dns_query *query, const struct members_source *source,
                            GBytes **encoded);

#endif
