/* launch.h — turns a spec into a start message for the warden: arguments, environment, ports, user,
 * limits. Loop thread only, unless noted. */
#ifndef BROOD_AGENT_LAUNCH_LAUNCH_H
#define BROOD_AGENT_LAUNCH_LAUNCH_H

#include "agent/launch/decide/port_pool.h"
#include "agent/life/decide/start_failure.h"
#include "agent/processes/warden_link.h"
#include "agent/users/account.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>

struct launch;
/* `data_dir` is the agent's; each child gets `<data_dir>/data/<name>`. `ports` is the range of
 * dynamic ports. `runtime_dir` is that of api_files_open, or NULL. `secured`, for a node with TLS,
 * gives applications their own users, prevents a user from inheriting another user's data
 * directory, and sets BROOD_CACERT. */
struct launch *launch_new(const char *node, const char *data_dir, const char *runtime_dir,
                          struct port_range ports, bool secured);
void launch_free(struct launch *launch);
/* Sets BROOD_ADDRESS to a copy of `address`. Call it once, before launch_prepare. */
void launch_set_address(struct launch *launch, const char *address);
/* Gives children with a channel the libraries of worker_libraries.h. Call it once, when the agent
 * holds its data directory, and before the first start. */
void launch_provide_libraries(struct launch *launch);
/* The agent's own data directory, borrowed. */
const char *launch_agent_directory(const struct launch *launch);
/* Returns a borrowed name or number for the agent's user, without consulting the name service. */
const char *launch_own_user(const struct launch *launch);
/* A child runs as the user that its spec names, as a dynamic user, or else as the agent's user.
 * These tell the last two cases. Any thread. */
bool launch_has_dynamic_user(const struct launch *launch, const Brood__ChildSpec *spec);
bool launch_keeps_own_user(const struct launch *launch, const Brood__ChildSpec *spec);

/* Allocates the ports of a spec. A fixed port is used as given. A dynamic port keeps its number
 * from `status` if possible, and otherwise gets the number that has been free longest. A private
 * port (spec_port_is_private) needs none of the node's, and has a constant default.
 * Returns `spec->n_ports` entries for launch_free_ports, or NULL with `failure`. */
Brood__PortEntry **launch_choose_ports(struct launch *launch, const Brood__ChildSpec *spec,
                                       const Brood__ChildStatus *status,
                                       struct start_failure *failure);
void launch_free_ports(Brood__PortEntry **ports, size_t count);
/* After a child's end: describes which of its ports another program holds. For g_free; NULL if
 * none. */
char *launch_find_taken_port(struct launch *launch, const Brood__ChildSpec *spec,
                             const Brood__ChildStatus *status);
/* Reserves the ports that the previous agent gave to a child. */
void launch_recall_ports(struct launch *launch, const Brood__ChildStatus *status);
/* Releases the ports of a child that has left the node. */
void launch_return_ports(struct launch *launch, const char *name);

/* Fills `request`, for launch_request_clear, and makes the child's directory. `status` gives
 * incarnation and ports; `account` may be NULL for the agent's user. Any thread. */
bool launch_prepare(struct launch *launch, const Brood__Assignment *assignment,
                    const Brood__ChildStatus *status, const struct account *account,
                    struct launch_request *request, struct start_failure *failure);
/* The same for a command beside a child. It has no channel, but may import the child's libraries.
 */
bool launch_prepare_command(struct launch *launch, const Brood__Assignment *assignment,
                            const Brood__ChildStatus *status, const struct account *account,
                            bool with_libraries, struct launch_request *request,
                            struct start_failure *failure);
/* Tells the runner of an isolated child where namespaces wait for it. Other requests do not change.
 */
void launch_offer_namespaces(struct launch *launch, struct launch_request *request);
/* Fills in the fields that depend only on the spec: umask, stop, channel and limits. */
void launch_copy_spec(struct warden_start *start, const Brood__ChildSpec *spec);
/* Looks up the agent's user, unless an earlier call has found it. The account has no supplementary
 * groups, and belongs to `launch`. Returns NULL with `failure`. May block. Any thread. */
const struct account *launch_find_default(struct launch *launch, struct start_failure *failure);
/* Returns that account, or NULL if it has not been found yet. Never blocks. */
const struct account *launch_known_default(const struct launch *launch);
void launch_request_clear(struct launch_request *request);

/* Describes a limit that this node cannot grant, such as a limits.nofile above fs.nr_open. For
 * g_free; NULL if no cause is found. Accepts NULL. Reads a file; any thread. */
char *launch_find_refused_limit(const Brood__Limits *limits);

#endif
