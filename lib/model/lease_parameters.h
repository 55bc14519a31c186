/* lease_parameters.h — the rules about LeaseParameters that servers and agents must apply alike.
 * The protocol is described in docs/guides/outages.md. Pure; any thread. Durations are in
 * milliseconds. */
#ifndef BROOD_MODEL_LEASE_PARAMETERS_H
#define BROOD_MODEL_LEASE_PARAMETERS_H

#include "lib/model/fault.h"
#include "lib/model/limits.h"
#include "lib/model/schema/agent.pb-c.h"

#define WITNESS_KEY_BYTES 32
#define WITNESS_ADDRESS_SIZE 64

/* A slot is a witness's position in the parameters: the members of `witnesses` count from 0, and
 * those of `next_witnesses` from LIMIT_WITNESSES. A node that is in both sets has two slots. */
#define WITNESS_SLOTS (2 * LIMIT_WITNESSES)
/* Borrowed from the parameters; NULL if the slot is empty or out of range. */
Brood__Witness *lease_parameters_witness(const Brood__LeaseParameters *parameters, unsigned slot);
/* The witness with this name in either set, or NULL. */
const Brood__Witness *lease_parameters_find_witness(const Brood__LeaseParameters *parameters,
                                                    const char *name);
/* Whether `node` shares the witness role with other nodes, or may have done so until recently. */
bool lease_parameters_may_hand_over(const Brood__LeaseParameters *parameters, const char *node);

/* Whether the node's children with the partition policy `auto` may outlive its lease. */
bool lease_parameters_is_unfenced(const Brood__LeaseParameters *parameters, const char *node);

/* Accepts NULL. */
size_t witness_set_size(const Brood__WitnessSet *set);
/* How many of `size` witnesses must vouch to extend a lease (V). Never 0. */
size_t witness_vouch_quorum(size_t size);
/* How many of them must report that they have not vouched before a node is declared lost (C).
 * V + C > size, so the two groups always share a member. */
size_t witness_report_quorum(size_t size);
/* Whether V witnesses of each set remain without the slots in the bit mask `missing`. */
bool lease_parameters_have_quorum(const Brood__LeaseParameters *parameters, uint32_t missing);

/* Identifies a straggler (agent/lease/decide/vouch_log.h) in datagrams and reports: a hash of the
 * node's name, from 1 to STRAGGLER_TAGS - 1. A collision can only delay a failover, or fence a
 * straggler together with a revoked one. */
#define STRAGGLER_TAGS 1024
unsigned straggler_tag(const char *node);

/* The time between two renewals in a cluster of `nodes`: T/20, and up to 2 s in a large one. */
int64_t lease_renew_interval_ms(int64_t lease_ms, size_t nodes);
/* The length of one renewal outside maintenance: T, plus the time by which renewals are further
 * apart than T/20. A large cluster therefore tolerates the same interruptions as a small one. */
int64_t lease_parameters_duration_ms(const Brood__LeaseParameters *parameters);
/* Raises parameters->longest to the durations of the parameters themselves; creates it if it is
 * NULL. */
void lease_parameters_raise_longest(Brood__LeaseParameters *parameters);

/* Validate what an agent has sent or received. On failure the fault's field begins with `path`. */
bool witness_check(const Brood__Witness *witness, const char *path, struct fault *fault);
bool lease_parameters_check(const Brood__LeaseParameters *parameters, const char *path,
                            struct fault *fault);

#endif
