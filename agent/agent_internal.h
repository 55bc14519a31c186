/* agent_internal.h — the state that the files of the agent's shell share. Loop thread only.
 *
 * Each of these files calls only the ones before it: child_records.c, starts.c, child_reports.c,
 * idle.c, effects.c, leave.c, warden_events.c and agent.c. child_directories.c and saves.c are
 * outside this order: a start or a report waits while they work on the child's files, and they then
 * resume it. */
#ifndef BROOD_AGENT_AGENT_INTERNAL_H
#define BROOD_AGENT_AGENT_INTERNAL_H

#include "agent/agent.h"
#include "agent/agent_http.h"
#include "agent/artifacts/artifact_refs.h"
#include "agent/checks/checks.h"
#include "agent/local_data/child_directories.h"
#include "agent/local_data/data_watch.h"
#include "agent/life/decide/manager.h"
#include "agent/session/decide/reports.h"
#include "agent/exposure/port_filter.h"
#include "agent/isolation/exceeded_limits.h"
#include "agent/isolation/node_isolation.h"
#include "agent/logs/logs.h"
#include "agent/messages/handoff.h"
#include "agent/messages/outbound.h"
#include "agent/saves/saves.h"
#include "agent/session/certificate.h"
#include "agent/session/session.h"
#include "agent/users/account.h"
#include "agent/launch/api_files.h"
#include "agent/launch/cleanups.h"
#include "agent/launch/launch.h"
#include "agent/start/starts.h"
#include "agent/status/status_socket.h"
#include "agent/records/store.h"
#include "agent/usage/process_watch.h"
#include "agent/usage/usage.h"
#include "agent/processes/warden_link.h"
#include "lib/base/deadline.h"
#include "lib/model/limits.h"
#include "lib/model/machine.h"

/* Added to the children's time limits in a leave, for the final kills. */
#define LEAVE_SLACK_MS 1000

struct agent {
    uv_loop_t loop;
    const struct agent_options *options;
    struct store *store;
    struct manager *manager;
    struct manager_effects effects;
    struct starts *starts;
    GHashTable *unsaved; /* names whose records are unwritten (full disk, burst of starts) */
    bool records_stale;  /* some of them hide an exit or a removal */
    struct reports *reports;
    struct launch *launch;
    struct api_files *api_files;
    struct cleanups *cleanups;
    struct job_pool *accounts, *owner_changes;
    bool in_burst; /* more than a batch of assignments or starts is being handled */
    uint64_t
        exposed_report_ms; /* when an exposed worker was last reported as running, or will be */
    struct child_checks *checks;
    struct freezes *freezes;
    struct exec_sessions *execs;
    struct artifact_refs *artifacts;
    struct logs *logs;
    struct child_directories *files;
    struct data_watch *data_watch;
    struct saves *saves;
    struct certificate_renewal *certificate; /* NULL without --tls-dir */
    struct usage *usage;
    struct channels *channels;
    struct states *states;
    struct exposed_ports *exposure;
    struct port_filter *port_filter;
    struct node_isolation *isolation;
    struct exceeded_limits *exceeded_limits;
    struct eviction *eviction;
    struct handoffs *handoffs;
    struct agent_http *http;
    struct status_socket *status; /* NULL if it could not be created */
    struct outbound *outbound;
    struct session *session;
    struct warden_link *link;
    struct deadline timer;       /* of the manager */
    struct deadline leave_limit; /* for the children to stop */
    struct deadline exit_soon;
    GHashTable *worker_uses;             /* name → struct other_use (idle.c) */
    uint64_t proxies_return_ms;          /* until then, those of the previous agent are awaited */
    GHashTable *silences;                /* the last result of listeners_silence_ms, or NULL */
    uint64_t silences_ms;                /* when that was obtained */
    struct deadline save_again;          /* while there are unsaved records */
    struct warden_lease inherited_lease; /* from the previous agent; all zero: none */
    struct warden_watchdog watchdog;     /* all zero: the warden has not reported it */
    struct {
        uv_work_t work;
        char id[LIMIT_NAME_SIZE + 1];
        uint64_t era_id;
        bool is_stored;   /* those two are on disk */
        GError *error;    /* of that job */
        uint64_t next_ms; /* the earliest next try; UINT64_MAX while it runs */
    } cluster_save;       /* stores the node's cluster and era */
    struct {
        struct deadline next;
        uv_work_t work;
        Brood__MachineResources result; /* of that job */
    } measurement;
    uint64_t wrong_cluster_log_ms; /* earliest next "wrong cluster" warning */
    char *pid_file;
    struct process_watch *process_watch;
    struct warden_controllers controllers;
    bool weak;                       /* the warden has no cgroups */
    char cgroup[WARDEN_CGROUP_SIZE]; /* parent of the children's cgroups */
    bool ready;                      /* the warden has listed its processes */
    bool leaving;                    /* a clean leave has been requested */
    uint64_t surge_since_ms; /* when the leave began to wait for surge replicas; 0: it has not */
    bool stops_all, reporting_leave; /* later stages of the leave: stops, final report */
    bool restarting;                 /* only the agent exits; the warden starts another */
    uint64_t restarting_since_ms;
    bool warden_lost, finished;
};

/* child_records.c */
/* Saves the child's record, if it has one. A failure is not retried. */
bool agent_save_record(struct agent *agent, const char *name, GError **error);
/* Saves the records of `names` in their order, followed by some that are overdue. Returns how many
 * of `names` were saved. */
size_t agent_save_batch(struct agent *agent, const char *const *names, size_t count);
/* Saves the record, or schedules a retry. Returns whether the record on disk is now current, or at
 * least shows that the child has ended. */
bool agent_save_or_retry(struct agent *agent, const char *name);
/* Leaves the record to the next batch or retry. */
void agent_save_later(struct agent *agent, const char *name);
/* Updates the record in memory with whether BROOD_DATA_DIR has files, if the program has run with a
 * mark there. `may_be_emptied` is as in state_marks.h. Returns whether the record has changed. */
bool agent_refresh_data_mark(struct agent *agent, const char *name, bool may_be_emptied);
/* Removes the record, or schedules a retry. */
void agent_forget_record(struct agent *agent, const char *name);

/* child_reports.c */
/* These queue the status of one child, or of all, for the servers. */
void agent_report(struct agent *agent, const char *name);
void agent_report_all(struct agent *agent);
/* Reports that a disowned epoch is dead, or else that it cannot be killed. After a recovery from an
 * older copy, the leader waits for its death before it starts the child elsewhere. */
void agent_report_unwanted(struct agent *agent, const char *name, uint64_t epoch, bool dead);
/* The callback of save_again: retries the unsaved records, and sends the reports they held back. */
void agent_save_again(void *agent);

/* idle.c */
/* Records that a worker is being used or is about to be, which keeps it awake for its idle_ms
 * unless it is already being stopped. Ignores any other name. */
void agent_record_use(struct agent *agent, const char *name);
/* A proxy without a link may have streams or held responses, and needs time to report them again.
 */
void agent_await_proxy(const char *name, void *agent);
/* The same for a child of the previous agent, whose requests a stop must wait for too. */
void agent_await_proxies_of_predecessor(struct agent *agent, const char *name);
/* agent_http_hooks.keep_awake. */
bool agent_keep_awake(const char *name, uint64_t epoch, void *agent);
/* The manager_queries. */
struct worker_use agent_query_use(const char *name, void *agent);
struct child_calls agent_query_calls(const char *name, void *agent);

/* effects.c */
/* Passes an event to the manager, carries out the resulting effects, and finishes the turn. */
void agent_feed(struct agent *agent, const struct manager_event *event);
/* Begins an idle stop of a worker now, regardless of its idle_ms. Returns false if
 * manager_unused_since_ms forbids that. The stop may still be cancelled, and the worker then counts
 * as used. Must not be called while effects are being carried out. */
bool agent_begin_sleep(struct agent *agent, const char *name);
/* Sends a batch of starts if one is due, passes failed starts to the manager, and sets its timer.
 */
void agent_finish_turn(struct agent *agent);
/* The session_hooks that pass the servers' responses to the manager. */
void agent_on_registered(const Brood__AgentRegistered *response, void *agent);
void agent_on_assignments(const Brood__Assignments *response, bool whole, void *agent);
/* Loads the children's records. Call it before the warden's first message. */
bool agent_recall(struct agent *agent, GError **error);

/* leave.c */
/* Requests the leave. It begins at once if the warden has listed its processes. */
void agent_leave(struct agent *agent);
/* Begins a leave that was requested before the warden had listed its processes. */
void agent_leave_begin(struct agent *agent);
/* session_hooks.announced: stops the children. */
void agent_stop_all(void *agent);
/* During a leave, after a child has ended: reports the leave if none is left. */
void agent_leave_check(struct agent *agent);
/* session_hooks.left. */
void agent_on_handed_over(void *data);
void agent_on_awaits_surge(void *data);
void agent_on_left(bool reported, void *agent);
/* The callback of agent->leave_limit: some children have not stopped in time. */
void agent_on_leave_limit(void *agent);

/* warden_events.c */
extern const struct warden_link_hooks agent_warden_hooks; /* the caller sets `data` */
/* cleanups_hooks.ended. */
void agent_on_cleaned(const struct manager_event *event, void *agent);
/* Kills the processes of a dead warden. False if some survive. */
bool agent_empty_leftovers(struct agent *agent);

/* agent.c. The caller initialises the loop first, and calls agent_close even if agent_open
 * fails. */
bool agent_open(struct agent *agent, const struct agent_options *options, GError **error);
void agent_close(struct agent *agent);
/* The configured servers and the last known ones. For g_free. */
char *agent_all_servers(const struct agent_options *options);
void agent_describe_identity(Brood__AgentRegistration *registration,
                             const struct identity *identity);
/* After the warden's death: saves the lease for the next warden and kills leftover processes. */
void agent_outlive_warden(struct agent *agent);

#endif
