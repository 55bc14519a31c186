/* aio_destroy.h — moves libraft's blocking io_destroy calls off the event loop.
 *
 * libraft creates a kernel AIO context for each log segment, and calls io_destroy when the segment
 * is full and after each snapshot. The call blocks for 25 to 50 ms, until all processors have
 * synchronised, and meanwhile the loop could neither commit nor send heartbeats. libraft has no
 * hook for this, but it is linked statically, so the linker redirects its calls here and a thread
 * runs them. This is safe because libraft destroys a context only after its last write has
 * completed, and never uses it again. */
#ifndef BROOD_CONTROLPLANE_CONSENSUS_AIO_DESTROY_H
#define BROOD_CONTROLPLANE_CONSENSUS_AIO_DESTROY_H

#include <stdint.h>

/* From now on the thread destroys contexts. Any thread, any number of times. */
void aio_destroy_begin(void);

/* How many contexts have been given to the thread. Any thread. */
uint64_t aio_destroy_count(void);

#endif
