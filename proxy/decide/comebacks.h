/* comebacks.h — remembers the keys whose streams were closed because they gave way, and decides
 * when a client that reconnects by itself may wake one again
 * (docs/design/workers.md#forgotten-tabs). Pure. Times are in milliseconds on any monotonic clock.
 */
#ifndef BROOD_PROXY_DECIDE_COMEBACKS_H
#define BROOD_PROXY_DECIDE_COMEBACKS_H

#include <stdint.h>

/* A program's pause doubles from the first to the second. A page always has the second. */
#define COMEBACK_PAUSE_MIN_MS 3000u
#define COMEBACK_PAUSE_MAX_MS 60000u

/* Who has probably caused a request. */
enum initiator {
    INITIATOR_PERSON,
    INITIATOR_PROGRAM, /* it opens a stream, and is not a browser */
    INITIATOR_PAGE,    /* a browser opens a stream, or reads in the background */
};

struct comebacks;
struct comebacks *comebacks_new(void);
void comebacks_free(struct comebacks *comebacks);

/* The key has given way, and is unattended from now on. Copies `name`. */
void comebacks_add(struct comebacks *comebacks, const char *name, uint64_t now_ms);
/* Somebody has used the key. Ignores an unknown name. */
void comebacks_remove(struct comebacks *comebacks, const char *name);
bool comebacks_has(const struct comebacks *comebacks, const char *name);
/* How long it is until such a request may wake the key; 0: it may now. */
uint64_t comebacks_wait_ms(const struct comebacks *comebacks, const char *name,
                           enum initiator initiator, uint64_t now_ms);

#endif
