/* loop.h — libuv for simulated processes: fake_uv.c defines what our shells call of uv.h (timers,
 * prepare, check, async, signals, work, closing), so that they run unchanged; here is how the rest
 * of the simulation reaches a loop.
 *
 * A turn is as in libuv: what has come, check, closing, timers, prepare; then it waits. */
#ifndef BROOD_SIMULATION_LOOP_H
#define BROOD_SIMULATION_LOOP_H

#include "tests/simulation/world.h"
#include <uv.h>

/* Loops that are initialised from now on belong to this process. */
void loop_owner_set(struct process *process);
/* `io(data)` is what the loop's process was waiting for: runs it in a turn of the loop. To be
 * called from an event of the process. `io` may be NULL. */
void loop_turn(uv_loop_t *loop, void (*io)(void *data), void *data);
/* As `loop_turn`, `delay` from now. `discard` as in world_at. */
void loop_turn_in(uv_loop_t *loop, moment delay, void (*io)(void *data),
                  void (*discard)(void *data), void *data);
/* uv_stop was called. */
bool loop_is_stopped(const uv_loop_t *loop);
struct process *loop_process(const uv_loop_t *loop);
/* Called at the end of a turn after uv_stop. */
void loop_on_stop(uv_loop_t *loop, void (*stopped)(void *data), void *data);
/* Delivers a signal to the loop's uv_signal_t of that number. */
void loop_signal(uv_loop_t *loop, int number);
/* Nobody will use the loop any more; its handles are forgotten. */
void loop_free(uv_loop_t *loop);

#endif
