/* lease_holder.h — holds the node's lease: applies a leader's grants, has witnesses extend the
 * lease when those stop coming, vouches for other nodes, and keeps the warden informed. It belongs
 * to the renewer's thread (renewer.h). The protocol is described in docs/guides/outages.md. */
#ifndef BROOD_AGENT_LEASE_LEASE_HOLDER_H
#define BROOD_AGENT_LEASE_LEASE_HOLDER_H

#include "agent/helpers/warden/protocol.h"
#include "agent/lease/decide/vouches.h"
#include "agent/lease/witness_socket.h"
#include <stdatomic.h>

/* The lease as other threads see it. A plain value. */
struct lease_view {
    struct lease lease;
    struct warden_lease message; /* as sent to the warden; all zero before the first */
    struct vouches vouches;
    bool in_outage; /* witnesses have made the last extension */
};

/* Decodes the note in a lease message. Returns NULL if it has none, or none with valid parameters;
 * otherwise for message_free. Any thread. */
Brood__LeaseNote *lease_note_unpack(const struct warden_lease *message);
/* The lease in a message; all zero if it has no note. Any thread. */
struct lease lease_of_message(const struct warden_lease *message);

struct lease_holder_options {
    const char *node;                 /* borrowed */
    int warden;                       /* WARDEN_LEASE_FD */
    struct witness_socket *socket;    /* taken over; NULL: the node has no witnesses and is none */
    struct warden_lease inherited;    /* from the previous agent; may be all zero */
    const atomic_bool *leaving;       /* set by another thread: vouch for nobody from now on */
    const atomic_bool *records_stale; /* likewise, for the note; may be NULL */
    void (*changed)(const struct lease_view *view, void *data); /* after the warden was told */
    void *data;
};

struct lease_holder;
struct lease_holder *lease_holder_open(uv_loop_t *loop, const struct lease_holder_options *options);
/* The loop's next turn frees it. Accepts NULL. */
void lease_holder_close(struct lease_holder *holder);
/* For a clean leave: removes the note from the warden, so that no later agent continues the lease,
 * and closes the holder. Returns false if the warden's socket is full, in which case the warden
 * keeps the note. */
bool lease_holder_give_up(struct lease_holder *holder);

const struct lease *lease_holder_lease(const struct lease_holder *holder);
/* The servers may now belong to another cluster or era, in which versions of the parameters have a
 * different meaning. */
void lease_holder_new_session(struct lease_holder *holder);
/* Adds what the leader needs to know. `request` borrows from `report` and from the holder. */
void lease_holder_fill_request(struct lease_holder *holder, Brood__LeaseRequest *request,
                               Brood__WitnessReport *report);
/* Applies the response to a request that was sent at `sent_ms`. If it has parameters, the responses
 * to all requests then in flight must be ignored, since they may be for older parameters. Returns
 * false if the grant is invalid. */
bool lease_holder_apply_grant(struct lease_holder *holder, const Brood__LeaseGrant *grant,
                              uint64_t sent_ms);

#endif
