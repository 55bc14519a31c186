/* delivery.h — hands a message of `brood cluster notify` to a webhook or a program. Main thread
 * only, between foreground_begin and foreground_end. No error contains any part of the webhook's
 * URL. */
#ifndef BROOD_CLI_NOTIFY_DELIVERY_H
#define BROOD_CLI_NOTIFY_DELIVERY_H

#include "lib/model/json/json_tree.h"
#include <stdint.h>
#include <uv.h>

struct delivery;
/* Copies `url`. ERROR_INVALID: it is not an HTTP or HTTPS URL. */
struct delivery *delivery_open_webhook(uv_loop_t *loop, const char *url, GError **error);
/* Borrows `command`. ERROR_INVALID: its program is not found, or is not executable. */
struct delivery *delivery_open_program(char **command, GError **error);
/* The loop must run once more afterwards. */
void delivery_close(struct delivery *delivery);

/* Runs the loop until the webhook has responded with 2xx or the program has exited with 0 (true),
 * or until that has failed or timed out. A stop signal does not interrupt it. */
bool delivery_send(struct delivery *delivery, const cJSON *message, int64_t timeout_ms,
                   GError **error);

#endif
