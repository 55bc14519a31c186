/* wait.h — asks the servers for the outcome of a write until it is final.
 *
 * The write is sent without ?wait, and GET /v1/outcome follows. A read can be repeated on any
 * server, so the wait survives a change of leader and can last longer than one request. */
#ifndef BROOD_CLI_WAIT_WAIT_H
#define BROOD_CLI_WAIT_WAIT_H

#include "cli/api.h"
#include "lib/model/outcome.h"

/* An operation on more children than this is summarized, instead of listing each child. */
#define WAIT_LISTED_MAX 20

/* What --wait, --no-wait and --timeout say, for the commands whose default is to wait. */
struct wait_options {
    bool wait, no_wait;
    int64_t timeout_ms; /* -1: not given */
};
extern struct wait_options wait_options;

/* The strings are borrowed. */
struct wait {
    enum goal goal;
    const char *name;     /* of a child, service, node or server … */
    const char *rollout;  /* … or else this id; neither for a rebalance */
    uint64_t since, run;  /* the query parameters of these names; 0: omitted */
    bool same_spec;       /* likewise */
    uint64_t shown_index; /* a rollout's steps that ended before this index are not shown again */
    int64_t deadline_ms;  /* from wait_deadline */
    /* Optional: called for each attempt of the run, once it has a node. */
    void (*on_attempt)(struct api *api, const struct wait *wait, uint64_t epoch);
};

/* The time of monotonic_ms at which --timeout expires. For -1 (not given) it is INT64_MAX, which
 * selects the goal's default timeout. */
int64_t wait_deadline(int64_t timeout_ms);

/* Returns the verdict, which is never `pending`, for message_free. Returns NULL if none could be
 * read; `response` then has the error. The notes of a drain go to stderr as they appear, and so
 * does the cause of a long wait. */
Brood__Verdict *wait_verdict(struct api *api, const struct wait *wait,
                             struct api_response *response);
/* Returns the exit code for a verdict, and explains it on stderr unless it is 0. */
int wait_report(const Brood__Verdict *verdict);
/* Prints what visitors still lack, and then a line for each exposed workload. */
void wait_print_urls(const Brood__Verdict *verdict);
/* wait_verdict followed by wait_report or api_fail. */
int wait_await(struct api *api, const struct wait *wait);

/* After a wait: replaces `response` with the object at `path`, for printing. If that cannot be read
 * any more, `response` stays as it is, because the outcome still holds. */
void wait_refresh(struct api *api, const char *path, struct api_response *response);

#endif
