/* recovery.h — simulates the loss of all servers and their recovery from a copy of one server's
 * directory. It applies the equivalent of `brood server recover` to a majority of the servers. The
 * others return with their old disks, and are replaced a while later. */
#ifndef BROOD_SIMULATION_RECOVERY_H
#define BROOD_SIMULATION_RECOVERY_H

#include "tests/simulation/world.h"

struct recovery;
/* Copies the server's directory now, for a loss after `lasts`. The recovery begins `outage` later.
 */
struct recovery *recovery_copy(unsigned server, moment lasts, moment outage);
/* Kills all servers, recovers them a while later, and frees the copy. The servers are left alone if
 * there is no copy, because the server was down or behind when it was to be copied. */
void recovery_begin(struct recovery *recovery, void (*done)(void));
/* Acts as the operator: stops the strays, requests the recovered specs, and gives up files that no
 * longer exist. */
struct state;
void recovery_assist(const struct state *state);

#endif
