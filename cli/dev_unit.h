/* dev_unit.h — one process of `brood dev`: a server, an agent's warden, or the proxy. */
#ifndef BROOD_CLI_DEV_UNIT_H
#define BROOD_CLI_DEV_UNIT_H

#include <glib.h>
#include <sys/types.h>

struct dev_settings {
    unsigned servers, agents;
    unsigned http_port; /* of the first server */
    gint64 lease_ms;
    const char *election_ms; /* for the servers to check; NULL: 200 */
    char *directory;         /* absolute */
    bool restarts;
    bool has_proxy;
};

enum dev_kind { DEV_SERVER, DEV_AGENT, DEV_PROXY };

/* Ports: a block of ten for each number. Server i has +0 (HTTP) and +1 (Raft) of block i, agent i
 * has +2. The proxy has +3 of the first block. */
#define DEV_BLOCK 10
#define DEV_UNITS_MAX 50
unsigned dev_http_port(const struct dev_settings *settings, enum dev_kind kind, unsigned number);

/* Pure. "server-1", "agent-n2", "proxy". Newly allocated. */
char *dev_unit_name(enum dev_kind kind, unsigned number);
/* Pure. The arguments of `program` (argv[0]): a NULL-terminated vector for g_strfreev. */
char **dev_unit_arguments(const struct dev_settings *settings, enum dev_kind kind, unsigned number,
                          const char *program);

/* Starts a process in a process group of its own (so that a terminal's ctrl-C does not reach it),
 * its output appended to `log`. It gets SIGTERM when we die. Returns its pid, or -1 with an error.
 */
pid_t dev_process_start(char *const *arguments, const char *log, GError **error);

/* The pid in the file, if it is a live child process of ours; otherwise 0. */
pid_t dev_process_adopted(const char *pid_file);

/* An adopted process has no parent-death signal. Forks a small guard that sends it SIGTERM when we
 * die. */
void dev_process_guard(pid_t pid);

/* The pid in the file, if that process has `word` on its command line: a leftover of an earlier
 * run. Otherwise 0. */
pid_t dev_process_leftover(const char *pid_file, const char *word);

/* Kills all our descendants; false if some are still there after 5 s. */
bool dev_process_kill_rest(void);

#endif
