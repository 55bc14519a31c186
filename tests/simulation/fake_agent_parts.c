/* fake_agent_parts.c — empty versions of the agent's parts that the simulation does not need
 * (output, HTTP, status, usage), and agent/processes/warden_link.h over the simulated kernel. */
#include "agent/helpers/warden/kernel/node_memory.h"
#include "agent/isolation/node_isolation.h"
#include "agent/launch/worker_libraries.h"
#include "agent/leave/stop_signal.h"
#include "agent/session/loop_thread.h"
#include "agent/sleep/cpu_meter.h"
#include "agent/sleep/wakefulness.h"
#include "agent/usage/oom_watch.h"
#include "lib/base/error.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/key_checks.h"
#include "tests/simulation/node.h"
#include "tests/simulation/programs.h"
#include "tests/simulation/scheduled_jobs.h"
#include <signal.h>
#include <string.h>

static char nothing;

char *worker_libraries_install(const char *data_dir)
{
    (void)data_dir;
    return NULL;
}

struct logs *logs_open(uv_loop_t *loop, const char *directory, struct logs_options options,
                       GError **error)
{
    (void)loop;
    (void)directory;
    (void)options;
    (void)error;
    return (struct logs *)&nothing;
}

void logs_on_exceeded_limit(struct logs *logs,
                            void (*exceeded)(const char *name, const char *text, void *data),
                            void *data)
{
    (void)logs;
    (void)exceeded;
    (void)data;
}

/* The real ones depend on the machine that runs the simulation. */
const char *node_isolation_obstacle(void)
{
    return "the kernel is simulated";
}

bool node_has_quotas(const char *data_dir)
{
    (void)data_dir;
    return true;
}

void logs_detach_all(struct logs *logs)
{
    (void)logs;
}

void logs_close(struct logs *logs)
{
    (void)logs;
}

void logs_attach(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                 const int output[2], const Brood__ChildSpec *spec)
{
    (void)logs;
    (void)name;
    (void)epoch;
    (void)incarnation;
    (void)output;
    (void)spec;
}

void logs_set_limits(struct logs *logs, const char *name, const Brood__LogLimits *limits)
{
    (void)logs;
    (void)name;
    (void)limits;
}

char *logs_error_line(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation)
{
    (void)logs;
    (void)name;
    (void)epoch;
    (void)incarnation;
    return NULL;
}

void logs_report_lost(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                      uint64_t bytes)
{
    (void)logs;
    (void)name;
    (void)epoch;
    (void)incarnation;
    (void)bytes;
}

void logs_notify(struct logs *logs, const char *name)
{
    (void)logs;
    (void)name;
}

struct data_watch *data_watch_open(uv_loop_t *loop, const char *data_dir, struct manager *manager,
                                   void (*found)(const char *name, void *data), void *data)
{
    (void)loop, (void)data_dir, (void)manager, (void)found, (void)data;
    return (struct data_watch *)&nothing;
}

void data_watch_close(struct data_watch *watch)
{
    (void)watch;
}

bool data_watch_has_files(struct data_watch *watch, const Brood__ChildStatus *status)
{
    (void)watch, (void)status;
    return false;
}

void data_watch_review(struct data_watch *watch, const Brood__ChildStatus *status)
{
    (void)watch, (void)status;
}

bool data_watch_refresh_mark(struct data_watch *watch, const char *name, bool may_be_emptied)
{
    (void)watch, (void)name, (void)may_be_emptied;
    return false;
}

void data_watch_forget(struct data_watch *watch, const char *name)
{
    (void)watch, (void)name;
}

struct api_files *api_files_open(uv_loop_t *loop, const char *runtime_dir, struct tls_watch *tls,
                                 const struct session *session, const struct manager *manager)
{
    (void)loop, (void)runtime_dir, (void)tls, (void)session, (void)manager;
    return (struct api_files *)&nothing;
}

void api_files_close(struct api_files *files)
{
    (void)files;
}

char *api_files_public_key(const struct api_files *files)
{
    (void)files;
    return NULL;
}

bool api_files_grant(struct api_files *files, const Brood__Assignment *assignment, uid_t user,
                     GError **error)
{
    (void)files, (void)assignment, (void)user, (void)error;
    return true;
}

void api_files_forget(struct api_files *files, const char *name)
{
    (void)files, (void)name;
}

char **api_files_variables(const char *runtime_dir, const Brood__Assignment *assignment,
                           bool secured)
{
    (void)runtime_dir, (void)assignment, (void)secured;
    return NULL;
}

struct child_directories *child_directories_open(struct child_directories_options options)
{
    (void)options;
    return (struct child_directories *)&nothing;
}

void child_directories_close(struct child_directories *files)
{
    (void)files;
}

void child_directories_sweep_soon(struct child_directories *files)
{
    (void)files;
}

bool child_directories_are_busy(const struct child_directories *files, const char *name)
{
    (void)files, (void)name;
    return false;
}

struct outbound *outbound_open(uv_loop_t *loop, const char *node, struct tls_watch *tls,
                               const struct session *session, struct channels *channels,
                               struct states *states, GError **error)
{
    (void)loop, (void)node, (void)tls, (void)session, (void)channels, (void)states, (void)error;
    return (struct outbound *)&nothing;
}

void outbound_close(struct outbound *outbound)
{
    (void)outbound;
}

struct usage *usage_open(uv_loop_t *loop, const char *node, const struct manager *manager)
{
    (void)loop;
    (void)node;
    (void)manager;
    return (struct usage *)&nothing;
}

void usage_start(struct usage *usage, const char *cgroup)
{
    (void)usage;
    (void)cgroup;
}

void usage_close(struct usage *usage)
{
    (void)usage;
}

/* Simulated processes have no CPU time. */
bool cpu_meter_read(const struct process_owner *owner, struct cpu_time *time)
{
    (void)owner, (void)time;
    return false;
}

void wakefulness_name_holders(const struct manager *manager, const char *service,
                              void (*name_holder)(const char *name, const char *text, void *data),
                              void *data)
{
    (void)manager, (void)service, (void)name_holder, (void)data;
}

struct process_watch *process_watch_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct session *session,
                                         void (*changed)(const char *name, void *data), void *data)
{
    (void)loop, (void)manager, (void)session, (void)changed, (void)data;
    return (struct process_watch *)&nothing;
}

void process_watch_start(struct process_watch *watch, const char *cgroup)
{
    (void)watch, (void)cgroup;
}

const char *process_watch_replaced_file(const struct process_watch *watch,
                                        const Brood__ChildStatus *status)
{
    (void)watch, (void)status;
    return NULL;
}

void process_watch_close(struct process_watch *watch)
{
    (void)watch;
}

struct oom_watch *oom_watch_open(uv_loop_t *loop, const struct manager *manager,
                                 void (*exceeded)(const char *name, const char *text, void *data),
                                 void *data)
{
    (void)loop, (void)manager, (void)exceeded, (void)data;
    return (struct oom_watch *)&nothing;
}

void oom_watch_start(struct oom_watch *watch, const char *cgroup)
{
    (void)watch, (void)cgroup;
}

bool oom_watch_has_outlived(const struct oom_watch *watch, const struct warden_exited *exit)
{
    (void)watch, (void)exit;
    return false;
}

void oom_watch_close(struct oom_watch *watch)
{
    (void)watch;
}

struct status_socket *status_socket_open(uv_loop_t *loop, const char *data_dir,
                                         char *(*describe)(void *data), void *data, GError **error)
{
    (void)loop, (void)data_dir, (void)describe, (void)data, (void)error;
    return (struct status_socket *)&nothing;
}

void status_socket_close(struct status_socket *status)
{
    (void)status;
}

/* Simulated specs have no health checks. */
struct child_checks *child_checks_open(uv_loop_t *loop, const struct warden_facts *warden,
                                       struct launch *launch,
                                       const struct child_checks_hooks *hooks)
{
    (void)loop;
    (void)warden;
    (void)launch;
    (void)hooks;
    return (struct child_checks *)&nothing;
}

GHashTable *child_checks_connections(struct child_checks *checks)
{
    (void)checks;
    g_error("a simulated worker must not have ports");
}

void child_checks_close(struct child_checks *checks)
{
    (void)checks;
}

void child_checks_set_address(struct child_checks *checks, const char *address)
{
    (void)checks;
    (void)address;
}

void child_checks_update(struct child_checks *checks, const char *name)
{
    (void)checks;
    g_error("what is there to be checked of '%s'?", name);
}

void child_checks_set_frozen(struct child_checks *checks, const char *name, bool frozen)
{
    (void)checks, (void)name, (void)frozen;
}

void child_checks_excuse_delay(struct child_checks *checks, const char *name, uint64_t lost_ms)
{
    (void)checks, (void)name, (void)lost_ms;
}

void child_checks_ask_busy(struct child_checks *checks, const char *name)
{
    (void)checks;
    g_error("the simulated worker %s has a busy check", name);
}

void child_checks_attach(struct child_checks *checks, const struct warden_identity *identity,
                         int socket)
{
    (void)checks;
    (void)socket;
    g_error("'%s' has a notify socket", identity->name);
}

void child_checks_drain(struct child_checks *checks, const struct warden_identity *identity)
{
    (void)checks;
    (void)identity;
}

/* ---- the thread that renews the lease: a process of the same machine */

struct loop_thread {
    uv_loop_t loop;
};

struct loop_thread *loop_thread_new(void)
{
    struct loop_thread *thread = g_new0(struct loop_thread, 1);
    struct agent_node *node = node_of_process(world_current());
    loop_owner_set(&node->renewer);
    uv_loop_init(&thread->loop);
    loop_owner_set(&node->agent);
    return thread;
}

uv_loop_t *loop_thread_loop(struct loop_thread *thread)
{
    return &thread->loop;
}

bool loop_thread_run(struct loop_thread *thread, GError **error)
{
    (void)thread; /* its events turn the loop */
    (void)error;
    return true;
}

void loop_thread_join(struct loop_thread *thread)
{
    uv_run(&thread->loop, UV_RUN_DEFAULT);
    loop_free(&thread->loop);
    g_free(thread);
}

/* The real one would inspect the simulator's own threads. */
bool __wrap_waits_any_uninterruptible(void);
bool __wrap_waits_any_uninterruptible(void)
{
    return false;
}

/* Runners are not simulated, nor are the directories that one would check for a bound child. */
bool __wrap_spec_needs_runner(const Brood__ChildSpec *spec);
bool __wrap_spec_needs_runner(const Brood__ChildSpec *spec)
{
    (void)spec;
    return false;
}

/* ---- the link to the warden */

static const int no_output[2] = {-1, -1};

static void dispatch(const struct agent_node *node, const void *message)
{
    const struct warden_link_hooks *hooks = node->hooks;
    const struct warden_child *child = message;
    const struct warden_started *started = message;
    switch (((const struct warden_header *)message)->kind) {
    case WARDEN_HELLO: hooks->hello(message, hooks->data); break;
    case WARDEN_CONTROLLERS: hooks->controllers(message, hooks->data); break;
    case WARDEN_CHILD:
        if (child->ended == 0) coverage_count(COVERED_ADOPTED);
        hooks->child(child, no_output, programs_open_channel(node, &child->identity), hooks->data);
        break;
    case WARDEN_READY: hooks->ready(hooks->data); break;
    case WARDEN_STARTED:
        hooks->started(started, no_output, programs_open_channel(node, &started->identity),
                       hooks->data);
        break;
    case WARDEN_NOT_STARTED: hooks->not_started(message, hooks->data); break;
    case WARDEN_EXITED: hooks->exited(message, hooks->data); break;
    case WARDEN_EMPTY: hooks->empty(message, hooks->data); break;
    case WARDEN_FENCED: hooks->fenced(hooks->data); break;
    case WARDEN_UNKILLABLE: hooks->unkillable(message, hooks->data); break;
    case WARDEN_FROZEN:
    case WARDEN_THAWED: hooks->freeze(message, hooks->data); break;
    default: g_assert_not_reached();
    }
}

struct received {
    struct agent_node *node;
    const void *message;
};

static void deliver(void *data)
{
    const struct received *received = data;
    if (received->node->hooks != NULL) dispatch(received->node, received->message);
}

static void on_message(void *data, const void *message, size_t size)
{
    struct agent_node *node = data;
    struct received received = {node, message};
    (void)size;
    if (node->running != NULL) loop_turn(&node->running->loop, deliver, &received);
}

static struct agent_node *node_of_link(struct warden_link *link)
{
    return (struct agent_node *)link;
}

bool warden_is_gone(int socket)
{
    (void)socket;
    return false;
}

struct warden_link *warden_link_open(uv_loop_t *loop, int fd, const struct warden_link_hooks *hooks,
                                     GError **error)
{
    struct agent_node *node = node_of_process(loop_process(loop));
    (void)fd;
    (void)error;
    node->hooks_copy = *hooks;
    node->hooks = &node->hooks_copy;
    kernel_on_agent_message(node->kernel, on_message, node);
    return (struct warden_link *)node;
}

void warden_link_close(struct warden_link *link)
{
    if (link != NULL) node_of_link(link)->hooks = NULL;
}

static bool send_message(struct warden_link *link, const void *message, size_t size, GError **error)
{
    struct agent_node *node = node_of_link(link);
    if (!node->warden.alive) return error_set(error, ERROR_DISCONNECTED, "the warden has exited");
    kernel_send_to_warden(node->kernel, message, size);
    return true;
}

/* At two unread messages already, since simulated nodes have few children. */
bool warden_link_is_behind(const struct warden_link *link)
{
    return kernel_unread_by_warden(((const struct agent_node *)link)->kernel) >= 2;
}

bool warden_link_is_read(const struct warden_link *link)
{
    return kernel_unread_by_warden(((const struct agent_node *)link)->kernel) == 0;
}

static uint32_t add_strings(GByteArray *bytes, char *const *strings)
{
    uint32_t count = 0;
    for (; strings != NULL && strings[count] != NULL; count++) {
        g_byte_array_append(bytes, (const guint8 *)strings[count],
                            (guint)strlen(strings[count]) + 1);
    }
    return count;
}

bool warden_link_start(struct warden_link *link, const struct launch_request *request,
                       GError **error)
{
    g_autoptr(GByteArray) bytes = g_byte_array_new();
    struct warden_start message = request->message;
    scheduled_jobs_launched(request->variables);
    key_checks_launched(&message.identity, request->variables);
    if (message.channel) programs_add(node_of_link(link), &message.identity, request->variables);
    message.channel = message.notify = 0; /* the simulated kernel has no sockets */
    char *directory[] = {(char[]){""}, NULL};
    g_byte_array_set_size(bytes, sizeof message);
    message.argument_count = add_strings(bytes, request->arguments);
    message.variable_count = add_strings(bytes, request->variables);
    add_strings(bytes, directory);
    message.header = warden_header(WARDEN_START, bytes->len);
    memcpy(bytes->data, &message, sizeof message);
    return send_message(link, bytes->data, bytes->len, error);
}

bool warden_link_runner_request(struct warden_link *link, const struct warden_identity *identity,
                                enum runner_request request, int32_t value)
{
    (void)link, (void)request, (void)value;
    g_error("'%s' has a runner, which is not simulated", identity->name);
}

bool warden_link_signal(struct warden_link *link, const struct warden_identity *identity,
                        int signal)
{
    struct warden_signal message = {.header = warden_header(WARDEN_SIGNAL, sizeof message),
                                    .identity = *identity,
                                    .signal = signal};
    return send_message(link, &message, sizeof message, NULL);
}

bool warden_link_stop(struct warden_link *link, const struct warden_identity *identity, int signal,
                      int64_t kill_after_ms)
{
    struct warden_stop message = {.header = warden_header(WARDEN_STOP, sizeof message),
                                  .identity = *identity,
                                  .signal = signal,
                                  .kill_after_ms = kill_after_ms};
    return send_message(link, &message, sizeof message, NULL);
}

bool warden_link_extend(struct warden_link *link, const struct warden_identity *identity,
                        int64_t kill_after_ms)
{
    struct warden_stop message = {.header = warden_header(WARDEN_STOP, sizeof message),
                                  .identity = *identity,
                                  .extend = 1,
                                  .kill_after_ms = kill_after_ms};
    return send_message(link, &message, sizeof message, NULL);
}

bool warden_link_freeze(struct warden_link *link, enum warden_message_kind kind, const char *name)
{
    struct warden_freeze message = {.header = warden_header(kind, sizeof message)};
    g_strlcpy(message.name, name, sizeof message.name);
    return send_message(link, &message, sizeof message, NULL);
}

bool warden_link_lease(struct warden_link *link, const struct warden_lease *lease)
{
    return send_message(link, lease, sizeof *lease, NULL);
}

static struct agent_node *node_of_socket(int socket)
{
    (void)socket;
    return node_of_process(world_current());
}

bool warden_send_lease(int socket, const struct warden_lease *lease)
{
    struct agent_node *node = node_of_socket(socket);
    return node->warden.alive && kernel_send_lease(node->kernel, lease);
}

bool warden_has_read_lease(int socket)
{
    const struct agent_node *node = node_of_socket(socket);
    return node->warden.alive && kernel_unread_leases(node->kernel) == 0;
}

static void kill_hanging(void *data)
{
    coverage_count(COVERED_HANGING_REPLACED);
    node_kill_agent(((struct agent_node *)data)->number);
}

void warden_send_header(int socket, enum warden_message_kind kind)
{
    if (kind == WARDEN_GRANTED) return; /* only a reload waits for it */
    struct agent_node *node = node_of_socket(socket);
    world_in(60, &node->warden, kill_hanging, NULL, node);
}

bool warden_link_forget(struct warden_link *link, const struct warden_identity *identity)
{
    struct warden_forget message = {.header = warden_header(WARDEN_FORGET, sizeof message),
                                    .identity = *identity};
    return send_message(link, &message, sizeof message, NULL);
}

bool warden_link_announce(struct warden_link *link, enum warden_message_kind kind, GError **error)
{
    struct warden_header message = warden_header(kind, sizeof message);
    return send_message(link, &message, sizeof message, error);
}

/* ---- agent/helpers/warden/kernel/node_memory.h */

uint64_t node_memory_for_children(void)
{
    return UINT64_C(4) << 30;
}

/* ---- agent/leave/stop_signal.h, of which each agent in this process has one */

struct stop_listener {
    uv_signal_t signal;
    stop_signal_function *received;
    void *data;
};

/* Only its warden asks an agent to end. */
static void on_stop_signal(uv_signal_t *signal, int number)
{
    const struct stop_listener *listener = signal->data;
    (void)number;
    listener->received(true, listener->data);
}

static void free_stop_listener(uv_handle_t *handle)
{
    g_free(handle->data);
}

void stop_signal_open(uv_loop_t *loop, stop_signal_function *received, void *data)
{
    struct stop_listener *listener = g_new0(struct stop_listener, 1);
    listener->received = received;
    listener->data = data;
    uv_signal_init(loop, &listener->signal);
    listener->signal.data = listener;
    uv_signal_start(&listener->signal, on_stop_signal, SIGTERM);
    node_of_process(world_current())->stop_listener = listener;
}

void stop_signal_close(void)
{
    struct agent_node *node = node_of_process(world_current());
    uv_close((uv_handle_t *)&node->stop_listener->signal, free_stop_listener);
    node->stop_listener = NULL;
}
