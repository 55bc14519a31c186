/* start_failure.h — why a child could not be started, and whether trying again can help. Pure. */
#ifndef BROOD_AGENT_LIFE_DECIDE_START_FAILURE_H
#define BROOD_AGENT_LIFE_DECIDE_START_FAILURE_H

#include "agent/helpers/warden/protocol.h"
#include "lib/model/schema/status.pb-c.h"

#define START_FAILURE_REASON_SIZE 448

struct start_failure {
    Brood__ChildStatus__Failure class;
    bool retry;     /* it may succeed later without a change of the spec */
    bool postponed; /* not a failure: the node has no lease or no warden, or is shutting down */
    bool unused;    /* no request has reached the warden: the incarnation is free again */
    bool not_found; /* the program does not exist; only the runner sets this */
    char reason[START_FAILURE_REASON_SIZE]; /* in plain words */
};

/* Describes a failure from the step at which the warden failed, and its errno. */
struct start_failure start_failure_from_warden(const Brood__ChildSpec *spec, enum warden_step step,
                                               int error_number);
/* For ENOENT from exec although the command exists. `why` says what is missing. */
struct start_failure start_failure_of_missing(const Brood__ChildSpec *spec, const char *why);
/* For a spec that needs a runner: true with `failure` if this node cannot run it. `weak`: it has no
 * cgroups. */
bool start_failure_of_node(const Brood__ChildSpec *spec, bool weak, struct start_failure *failure);
/* Describes a failure in the agent's own preparation of the start. */
struct start_failure start_failure_of(Brood__ChildStatus__Failure class, bool retry,
                                      const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
