/* loop.h — libuv for simulated processes. fake_uv.c implements the parts of uv.h that brood uses
 * (timers, prepare, check, async, signals, work, closing), so that brood's code runs unchanged.
 * This header is the simulation's interface to those loops.
 *
 * As in libuv, each iteration ("turn") runs I/O, check, closing, timers and prepare, then waits. */
#ifndef BROOD_SIMULATION_LOOP_H
#define BROOD_SIMULATION_LOOP_H

#include "tests/simulation/world.h"
#include <uv.h>

/* Loops that are initialised from now on belong to this process. */
void loop_owner_set(struct process *process);
/* Runs the I/O callback `io(data)` in one iteration of the loop. Call it from an event of the
 * loop's process. `io` may be NULL. */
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
/* Discards the loop and its handles. The loop must not be used afterwards. */
void loop_free(uv_loop_t *loop);

#endif
