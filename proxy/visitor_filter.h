/* visitor_filter.h — decides which connections may use the proxy, by the user that owns their other
 * end (docs/design/proxy.md#local-visitors). Loop thread only. */
#ifndef BROOD_PROXY_VISITOR_FILTER_H
#define BROOD_PROXY_VISITOR_FILTER_H

#include "proxy/decide/cause.h"
#include <glib.h>

struct visitor_filter;
/* `users` are names or numbers, NULL-terminated; it may be NULL. `api_directory` is the one that
 * the agent shares with its children, or NULL. May block on a directory server. Returns NULL with
 * an error. */
struct visitor_filter *visitor_filter_open(char *const *users, const char *api_directory,
                                           GError **error);
/* Accepts NULL. */
void visitor_filter_close(struct visitor_filter *filter);

/* Returns CAUSE_NONE for an accepted TCP connection that belongs to root, this process's user, one
 * of `users`, or the user of a child that has the right; and for one from another machine if it
 * `admits_remote`. Costs up to two requests to the kernel, which do not block. */
enum cause visitor_filter_judge(const struct visitor_filter *filter, int connection,
                                bool admits_remote);

#endif
