/* registration.h — a server asks to be added to a cluster that runs: one question to one server. */
#ifndef BROOD_SERVER_REGISTRATION_H
#define BROOD_SERVER_REGISTRATION_H

#include "client/client.h"
#include "model/brood.pb-c.h"

enum registration_outcome {
    REGISTRATION_DONE,    /* the cluster knows it, and will send it the log */
    REGISTRATION_AGAIN,   /* not now, or nobody knows: ask again, whomever; `why` */
    REGISTRATION_REFUSED, /* never: `why` */
};
typedef void (*registration_done)(void *data, enum registration_outcome outcome, const char *why);

/* Asks the server at `address` (host:port) for `self`, which has a token, to be added in the place
 * of the server `replaces` (0: of none). `done` comes once, from the loop. */
void registration_ask(struct client *client, const char *address, const Brood__ServerSelf *self,
                      uint64_t replaces, registration_done done, void *data);

#endif
