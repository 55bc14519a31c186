/* deliveries.h — gives a child's process the messages in its inbox, and the results of the calls
 * that it has stored. The shell of decide/mail.h, and a part of states.c. Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_DELIVERIES_H
#define BROOD_AGENT_MESSAGES_DELIVERIES_H

#include "agent/messages/channel.h"
#include "agent/messages/decide/state_writer.h"

struct deliveries {
    /* The owner sets these, and zeroes the rest. All are borrowed. */
    struct channels *channels;
    const char *name;
    struct state_writer *writer;
    /* The line `id` has been answered, or never will be. */
    void (*ended)(uint64_t id, enum channel_outcome outcome, void *data);
    void *data;

    GQueue open; /* struct delivery */
};

/* Queues all lines that are due for the process of `context`. Returns when to call it again if the
 * writer does not change (CLOCK_BOOTTIME), or UINT64_MAX. */
uint64_t deliveries_follow(struct deliveries *deliveries, const struct line_context *context);
/* Notes the calls among the objects (struct channel_line) of a line that the writer has taken.
 * Returns whether that has set a deadline. */
bool deliveries_expect_results(struct deliveries *deliveries, const GArray *lines,
                               const struct line_context *context);
/* Forgets the lines in progress, without calling `ended`. */
void deliveries_cancel(struct deliveries *deliveries);

#endif
