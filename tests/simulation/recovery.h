/* recovery.h — all servers are lost, and come back with the copy of one's directory: what `brood
 * server recover` does, for all of them alike. */
#ifndef BROOD_SIMULATION_RECOVERY_H
#define BROOD_SIMULATION_RECOVERY_H

#include "tests/simulation/world.h"

struct recovery;
/* Copies the server's directory now, for a loss after `lasts`. The recovery begins `outage` later.
 */
struct recovery *recovery_copy(unsigned server, moment lasts, moment outage);
/* Kills all servers, and brings them back a while later; frees the copy. Nothing happens to them
 * where there is none, because the server was down or behind then. */
void recovery_begin(struct recovery *recovery, void (*done)(void));

#endif
