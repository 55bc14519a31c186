/* warden_link.h — the agent's end of the socket to the warden. Loop thread only. */
#ifndef BROOD_AGENT_PROCESSES_WARDEN_LINK_H
#define BROOD_AGENT_PROCESSES_WARDEN_LINK_H

#include "agent/helpers/warden/protocol.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>
#include <uv.h>

/* Messages are borrowed for the call. Descriptors (`output`: stdout, stderr) are close-on-exec and
 * non-blocking, and the callee owns them. Output that was fully read is at EOF; both are -1 if this
 * process is out of descriptors. `channel` is -1 if the child has none or has ended. A hook may
 * close the link. */
struct warden_link_hooks {
    void *data;
    void (*hello)(const struct warden_hello *message, void *data);
    void (*controllers)(const struct warden_controllers *message, void *data);
    void (*child)(const struct warden_child *message, const int output[2], int channel, void *data);
    void (*ready)(void *data);
    void (*started)(const struct warden_started *message, const int output[2], int channel,
                    void *data);
    void (*not_started)(const struct warden_not_started *message, void *data);
    void (*exited)(const struct warden_exited *message, void *data);
    void (*empty)(const struct warden_exited *message, void *data);
    void (*fenced)(void *data);
    /* `socket` belongs to the callee; it is non-blocking, and its datagrams have credentials. */
    void (*notify)(const struct warden_notify *message, int socket, void *data);
    /* See WARDEN_CONNECTED. These descriptors are only borrowed, and `peer` may be blocking. */
    void (*connected)(const struct warden_notify *message, int socket, int peer, void *data);
    void (*output_lost)(const struct warden_lost *message, void *data);
    void (*unkillable)(const struct warden_unkillable *message, void *data);
    void (*watchdog)(const struct warden_watchdog *message, void *data);
    void (*freeze)(const struct warden_freeze *message, void *data); /* FROZEN and THAWED */
    void (*lost)(void *data); /* the warden has died; nothing can be sent any more */
};

/* What the agent knows of its warden. The top of agent/ keeps it, and the features borrow it. */
struct warden_facts {
    struct warden_link *link; /* NULL until the agent is open, and once it is closing */
    bool has_listed;          /* its processes, so that the manager knows which are alive */
    bool is_lost;             /* all that is still to do is left to the next agent */
    char *cgroup;             /* parent of the children's cgroups; NULL: none, or no hello yet */
};

/* Takes ownership of `fd`, even on failure. */
struct warden_link *warden_link_open(uv_loop_t *loop, int fd, const struct warden_link_hooks *hooks,
                                     GError **error);
/* Closes the socket; the link is freed by the loop's next turn. Accepts NULL. */
void warden_link_close(struct warden_link *link);

/* Everything that a start needs. */
struct launch_request {
    struct warden_start message; /* without its header and counts */
    char **arguments;      /* NULL-terminated; [0] is looked up in the PATH of `variables` when
                            * it has no slash */
    char **variables;      /* "NAME=value", NULL-terminated; nothing is added */
    char *directory;       /* NULL: "/" */
    uint32_t cleanup_ms;   /* not 0: it starts a runner; see WARDEN_START_RUNNER */
    bool is_job;           /* see WARDEN_START_JOB */
    uint64_t key_index;    /* for the runner of a worker: see Assignment; otherwise 0 */
    uint64_t create_index; /* for a runner: see Assignment */
    uint64_t tag;          /* for a check command: the child's process tag, or 0 */
    Brood__SandboxRequest *sandbox; /* for the runner of an isolated child; otherwise NULL */
    pid_t isolated_runner; /* for `brood exec`: the runner of the child, if that is isolated */
};
/* While the socket is full, this and the following messages are queued in order. A lease skips the
 * queue, so that a warden that is busy with starts does not fence. Errors: ERROR_DISCONNECTED if
 * the warden has died; ERROR_TOO_LARGE for too many bytes, arguments or variables. */
bool warden_link_start(struct warden_link *link, const struct launch_request *request,
                       GError **error);
/* The next functions fail only if the warden has died. They log that, and the hook `lost` follows,
 * so most callers ignore the result. */
bool warden_link_signal(struct warden_link *link, const struct warden_identity *identity,
                        int signal);
bool warden_link_runner_request(struct warden_link *link, const struct warden_identity *identity,
                                enum runner_request request, int32_t value);
bool warden_link_stop(struct warden_link *link, const struct warden_identity *identity, int signal,
                      int64_t kill_after_ms);
/* Postpones the kill of a stopping process until at least `kill_after_ms` from now. */
bool warden_link_extend(struct warden_link *link, const struct warden_identity *identity,
                        int64_t kill_after_ms);
/* Sends WARDEN_FREEZE or WARDEN_THAW. */
bool warden_link_freeze(struct warden_link *link, enum warden_message_kind kind, const char *name);
/* Gives a new warden the lease of the previous one, ahead of any start. */
bool warden_link_lease(struct warden_link *link, const struct warden_lease *lease);
/* Tells the warden that this child's exit has been handled (reported and accepted). Otherwise the
 * warden sends the exit to each new agent until the name is started again. */
bool warden_link_forget(struct warden_link *link, const struct warden_identity *identity);
/* `kind` is WARDEN_SERVING, WARDEN_LEAVING or WARDEN_SHUTDOWN. */
bool warden_link_announce(struct warden_link *link, enum warden_message_kind kind, GError **error);
/* Whether messages wait because the warden has a dozen or more still to read. */
bool warden_link_is_behind(const struct warden_link *link);
/* Whether no message waits, here or in the socket. */
bool warden_link_is_read(const struct warden_link *link);

/* For the renewer's thread, over WARDEN_LEASE_FD. Never blocks: if the socket is full the message
 * is dropped, the result is false, and the next renewal replaces it. */
bool warden_send_lease(int socket, const struct warden_lease *lease);
/* The same for WARDEN_GRANTED and WARDEN_HANGING, which have no further fields. */
void warden_send_header(int socket, enum warden_message_kind kind);
/* Whether the warden has read all lease messages. It may not have acted on the last one yet. */
bool warden_has_read_lease(int socket);

/* Has the warden closed its end of `socket`? Needs no link, and never blocks. */
bool warden_is_gone(int socket);

#endif
