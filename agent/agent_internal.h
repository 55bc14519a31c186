/* agent_internal.h — the state shared by effects.c, leave.c, warden_events.c and agent.c. Each file
 * calls only the files that precede it in this list. Loop thread only. */
#ifndef BROOD_AGENT_AGENT_INTERNAL_H
#define BROOD_AGENT_AGENT_INTERNAL_H

#include "agent/agent.h"
#include "agent/agent_http.h"
#include "agent/artifacts/needs.h"
#include "agent/checks/checks.h"
#include "agent/child_files.h"
#include "agent/data_watch.h"
#include "agent/decide/reports.h"
#include "agent/decide/supervisor/supervisor.h"
#include "agent/logs/logs.h"
#include "agent/messages/handoff.h"
#include "agent/messages/outbound.h"
#include "agent/session/certificate.h"
#include "agent/session/session.h"
#include "agent/start/account.h"
#include "agent/start/api_files.h"
#include "agent/start/cleanups.h"
#include "agent/start/launch.h"
#include "agent/status_socket.h"
#include "agent/store/store.h"
#include "agent/usage/process_watch.h"
#include "agent/usage/usage.h"
#include "agent/warden_link.h"
#include "lib/base/deadline.h"
#include "lib/model/limits.h"
#include "lib/model/machine.h"

/* Added to the children's time limits in a leave, for the final kills. */
#define LEAVE_SLACK_MS 1000

struct agent {
    uv_loop_t loop;
    const struct agent_options *options;
    struct store *store;
    struct supervisor *supervisor;
    struct supervisor_effects effects;
    GPtrArray *failed_starts; /* struct failed_start: to be fed once the effects are carried out */
    GHashTable *not_started;  /* names of failed_starts, borrowed from there */
    GHashTable *unsaved;      /* names whose records are unwritten (full disk, burst of starts) */
    bool records_stale;       /* some of them hide an exit or a removal */
    struct reports *reports;
    struct launch *launch;
    struct api_files *api_files;
    struct cleanups *cleanups;
    struct job_pool *accounts, *owner_changes;
    GHashTable *awaited;      /* name → struct awaited_start: has not been sent to the warden */
    uv_work_t default_lookup; /* of the default user */
    struct start_failure default_failure; /* why that lookup failed */
    GQueue queued_starts;                 /* those of `awaited` that wait for their batch */
    uint64_t next_batch_ms; /* earliest next batch, so that a slow disk cannot hog the loop */
    bool in_burst;          /* more than a batch of assignments or starts is being handled */
    bool looks_up_default;  /* default_lookup is in progress */
    struct child_checks *checks;
    struct exec_sessions *execs;
    struct artifact_needs *artifacts;
    struct logs *logs;
    struct child_files *files;
    struct data_watch *data_watch;
    struct certificate_renewal *certificate; /* NULL without --tls-dir */
    struct usage *usage;
    struct channels *channels;
    struct states *states;
    struct exposed_ports *exposure;
    struct handoffs *handoffs;
    struct agent_http *http;
    struct status_socket *status; /* NULL if it could not be created */
    struct outbound *outbound;
    struct session *session;
    struct warden_link *link;
    struct deadline timer;       /* of the supervisor */
    struct deadline leave_limit; /* for the children to stop */
    struct deadline exit_soon;
    GHashTable *worker_uses; /* name → struct worker_use (idle.c) */
    struct deadline idle_sweep;
    bool sweeps_idle;                    /* idle_sweep is set */
    struct deadline save_again;          /* while there are unsaved records */
    struct warden_lease inherited_lease; /* from the previous agent; all zero: none */
    struct warden_watchdog watchdog;     /* all zero: the warden has not reported it */
    struct {
        uv_work_t work;
        char id[LIMIT_NAME_SIZE + 1];
        GError *error;    /* of that job */
        uint64_t next_ms; /* the earliest next try; UINT64_MAX while it runs, and once it is done */
    } cluster_save;       /* stores the id of the node's cluster */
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

/* effects.c: passes an event to the supervisor and carries out the resulting effects. */
void agent_feed(struct agent *agent, const struct supervisor_event *event);
void agent_on_registered(const Brood__AgentRegistered *response, void *agent);
void agent_on_assignments(const Brood__Assignments *response, bool whole, void *agent);
/* Resumes the start that is waiting for the clean-up of `name`. False if there is none. */
bool agent_resume_start(struct agent *agent, const char *name);
void agent_report(struct agent *agent, const char *name);
/* Reports the status of a running worker with `idle` set. */
void agent_report_idle(struct agent *agent, const Brood__ChildStatus *status);
/* Tries to write the records that could not be written. */
void agent_save_again(void *agent);
/* Loads the children's records. Call it before the warden's first message. */
bool agent_recall(struct agent *agent, GError **error);

/* idle.c */
/* Starts the search for idle workers, which repeats for as long as the node has any workers. */
void agent_watch_idle(struct agent *agent);
/* The callback of idle_sweep. */
void agent_sweep_idle(void *agent);
/* Records that a worker is being used, which keeps it awake for its idle_ms unless the agent has
 * already agreed to stop it. Ignores any other name. */
void agent_note_use(struct agent *agent, const char *name);
/* agent_http_hooks.keep_awake. */
bool agent_keep_awake(const char *name, uint64_t epoch, void *agent);
/* Suspends the idle reports of a worker whose process has left a hand-off unanswered. */
void agent_postpone_sleep(const char *name, void *agent);
/* Whether the worker is in use, or has been used since it was reported as idle. */
bool agent_declines_sleep(const char *name, void *agent);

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
void agent_on_cleaned(const struct supervisor_event *event, void *agent);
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
