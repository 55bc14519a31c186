/* stop.h — stops a child's processes: the stop signal first, SIGKILL at the deadline. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_STOP_H
#define BROOD_AGENT_HELPERS_WARDEN_STOP_H

#include "agent/helpers/warden/process_table.h"

/* Sends signal `number`, and kills at `kill_ms` at the latest. `kill_ms` - `now_ms` is reported as
 * the time limit. */
void stop_begin(struct process *process, int number, uint64_t now_ms, uint64_t kill_ms);
void stop_child(const struct warden_stop *message);
/* Stops the processes that outlive the main one. They get the rest of a stop in progress, or else
 * `shutdown_ms`; less after a crash. */
void stop_rest(struct process *process);
void stop_signal(const struct warden_signal *message);
void stop_forward_runner_request(const struct warden_runner_request *message);
/* Stops all children that are not stopping yet, each with its own signal and timeout. */
void stop_all(void);
/* Handles the deadlines that have passed. */
void stop_on_tick(uint64_t now_ms);

#endif
