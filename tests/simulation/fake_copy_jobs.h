/* fake_copy_jobs.h — agent/saves/copy_job.h on simulated disks and over the simulated network. The
 * rest of agent/saves/saves.h, its rules and its freezes are the real ones. */
#ifndef BROOD_SIMULATION_FAKE_COPY_JOBS_H
#define BROOD_SIMULATION_FAKE_COPY_JOBS_H

#include "lib/model/schema/agent.pb-c.h"
#include "tests/simulation/kernel.h"

struct state;

void copy_jobs_open(void);
/* Call it after the agents have ended. */
void copy_jobs_close(void);
/* Until then, the store refuses all uploads for some of the time. */
void copy_jobs_begin_failures(moment until);

/* A program begins, and reads its files. `state` is the newest one, or NULL. */
void copies_executed(const struct state *state, const struct task *task);
/* A process ends, and may write just before that. */
void copies_ended(const struct task *task);
/* The node claims to have left with all its files saved. */
void copies_check_saved(unsigned node);
/* The node loses some of the writes that were not flushed. */
void copies_power_off(unsigned node);
/* A recovered cluster, which has `state`, learns of the node's copy. */
void copies_reported(const struct state *state, unsigned node, const Brood__FilesCopy *copy);

#endif
