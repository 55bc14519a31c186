/* audit.h — the log lines that say who did what, and who was refused. Any thread. */
#ifndef BROOD_HTTP_AUTH_AUDIT_H
#define BROOD_HTTP_AUTH_AUDIT_H

#include "lib/model/fault.h"
#include "lib/model/schema/storage.pb-c.h"

struct audit;
/* Without `logs` it only counts. */
struct audit *audit_open(bool logs);
void audit_close(struct audit *audit);

struct audit_entry {
    const Brood__Caller *caller;
    const char *method;
    const char *target; /* as it came; it is escaped, and its query is left out */
};

/* `outcome` is one word. `index` is the command's index; 0 if there was none. */
void audit_action(struct audit *audit, const struct audit_entry *entry, const char *outcome,
                  uint64_t index);
/* The same for a command that is run inside `child`. Its arguments may be secret, so only the
 * program is logged. */
void audit_exec(struct audit *audit, const struct audit_entry *entry, const char *outcome,
                const char *child, const char *program);
/* Counts a 401 or 403, and logs at most one a second for each source address. Returns for how many
 * milliseconds the response is to be held back. `now_ms` is monotonic. */
uint64_t audit_refusal(struct audit *audit, const struct audit_entry *entry,
                       const struct fault *fault, uint64_t now_ms);

struct audit_counts {
    uint64_t unauthorized, forbidden;
    uint64_t dropped; /* lines that the journal was too slow for */
};
struct audit_counts audit_get_counts(struct audit *audit);

#endif
