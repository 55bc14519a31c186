/* aio_release.h — takes a wait for the kernel off the loop.
 *
 * libraft gives each segment of its log a kernel context for asynchronous I/O, and ends that with
 * io_destroy when the segment is full and after each snapshot. The kernel then waits until all
 * processors have taken note, 25 to 50 ms, in which the loop would neither commit nor send a
 * heartbeat. libraft has no hook there, but it is linked statically, so the linker sends its calls
 * of io_destroy here, and they are left to a thread. That is sound because libraft ends a context
 * only after its last write has completed, and never names it again. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_AIO_RELEASE_H
#define BROOD_CONTROLPLANE_CONSENSUS_AIO_RELEASE_H

#include <stdint.h>

/* From now on the thread destroys contexts. Any thread, any number of times. */
void aio_release_begin(void);

/* How many contexts have been given to the thread. Any thread. */
uint64_t aio_release_count(void);

#endif
