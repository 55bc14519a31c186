/* fake_server.h — an HTTP server in threads of its own that responds as a test's handler decides.
 */
#ifndef BROOD_TESTS_UNIT_AGENT_FAKE_SERVER_H
#define BROOD_TESTS_UNIT_AGENT_FAKE_SERVER_H

#include <glib.h>

struct fake_response {
    unsigned status;
    char *text; /* for g_free */
};

/* Called in the connection's own thread, one call at a time; it may sleep for a little.
 * `target`: the path, without the query. */
typedef struct fake_response (*fake_handler)(const char *method, const char *target,
                                             const char *body, void *data);

struct fake_server;
struct fake_server *fake_server_open(fake_handler handler, void *data);
void fake_server_close(struct fake_server *server);
/* "127.0.0.1:PORT"; borrowed. */
const char *fake_server_address(const struct fake_server *server);

#endif
