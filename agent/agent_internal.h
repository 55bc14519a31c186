/* agent_internal.h — the agent's features, and the files that connect them. No feature includes it.
 * Loop thread only. */
#ifndef BROOD_AGENT_AGENT_INTERNAL_H
#define BROOD_AGENT_AGENT_INTERNAL_H

#include "agent/agent.h"
#include "agent/agent_http.h"
#include "agent/isolation/exceeded_limits.h"
#include "agent/isolation/outbound_file.h"
#include "agent/leave/leave.h"
#include "agent/local_data/data_watch.h"
#include "agent/messages/handoff.h"
#include "agent/messages/outbound.h"
#include "agent/session/certificate.h"
#include "agent/session/home_cluster.h"
#include "agent/sleep/idle.h"
#include "agent/start/starts.h"
#include "agent/status/status_socket.h"
#include "agent/usage/oom_watch.h"
#include "agent/usage/process_watch.h"
#include "lib/model/machine.h"

struct agent {
    uv_loop_t loop;
    const struct agent_options *options;
    struct warden_facts warden;
    struct store *store;
    struct manager *manager;
    GArray *effects;       /* struct manager_effect */
    struct deadline timer; /* of the manager */
    struct child_records *records;
    struct reports *reports;
    struct session *session;
    struct home_cluster *cluster;
    struct certificate_renewal *certificate; /* NULL without --tls-dir */
    struct start_admission *admission;
    struct starts *starts;
    struct launch *launch;
    struct api_files *api_files;
    struct cleanups *cleanups;
    struct child_checks *checks;
    struct exec_sessions *execs;
    struct artifact_refs *artifacts;
    struct logs *logs;
    struct child_directories *directories;
    struct data_watch *data_watch;
    struct freezes *freezes;
    struct saves *saves;
    struct usage *usage;
    struct process_watch *process_watch;
    struct oom_watch *oom_watch;
    struct channels *channels;
    struct states *states;
    struct handoffs *handoffs;
    struct outbound *outbound;
    struct exposed_ports *exposure;
    struct port_filter *port_filter;
    struct outbound_file *outbound_file;
    struct exceeded_limits *exceeded_limits;
    struct eviction *eviction;
    struct idle *idle;
    struct agent_http *http;
    struct status_socket *status; /* NULL if it could not be created */
    struct leave leave;
    uint64_t
        exposed_report_ms; /* when an exposed worker was last reported as running, or will be */
    uint64_t proxies_return_ms;          /* until then, those of the previous agent are awaited */
    struct warden_lease inherited_lease; /* from the previous agent; all zero: none */
    struct warden_watchdog watchdog;     /* all zero: the warden has not reported it */
    struct warden_controllers controllers;
    struct {
        struct deadline next;
        uv_work_t work;
        const char *cgroup;             /* for that job; as in `warden` */
        Brood__MachineResources result; /* of that job */
    } measurement;
    char *pid_file;
};

/* registration.c */
/* session_hooks.describe. */
Brood__AgentRegistration *agent_describe(void *agent);
void agent_describe_identity(Brood__AgentRegistration *registration,
                             const struct identity *identity);
/* Returns the host at which the children's ports are reachable, for g_free. */
char *agent_address(const struct agent *agent);

/* child_reports.c */
/* These queue the status of one child, or of all, for the servers. */
void agent_report(const char *name, void *agent);
void agent_report_all(struct agent *agent);
/* Reports that a disowned epoch is dead, or else that it cannot be killed. After a recovery from an
 * older copy, the leader waits for its death before it starts the child elsewhere. */
void agent_report_unwanted(struct agent *agent, const char *name, uint64_t epoch, bool dead);
/* child_records_options.written: queues the report that the record has held back. */
void agent_on_record_written(const Brood__ChildStatus *status, void *agent);

/* effects.c */
/* Passes an event to the manager, carries out the resulting effects, and finishes the turn. */
void agent_feed(const struct manager_event *event, void *agent);
/* Sends a batch of starts if one is due, passes failed starts to the manager, and sets its timer.
 */
void agent_finish_turn(void *agent);
/* The session_hooks that pass the servers' responses to the manager. */
void agent_on_registered(const Brood__AgentRegistered *response, void *agent);
void agent_on_assignments(const Brood__Assignments *response, bool whole, void *agent);
/* Loads the children's records. Call it before the warden's first message. */
bool agent_recall(struct agent *agent, GError **error);

/* warden_events.c */
extern const struct warden_link_hooks agent_warden_hooks; /* the caller sets `data` */
/* cleanups_hooks.ended. */
void agent_on_cleaned(const struct manager_event *event, void *agent);

/* agent.c. The caller initialises the loop first, and calls agent_close even if agent_open
 * fails. */
bool agent_open(struct agent *agent, const struct agent_options *options, GError **error);
void agent_close(struct agent *agent);
/* The configured servers and the last known ones. For g_free. */
char *agent_all_servers(const struct agent_options *options);

/* agent_main.c */
/* After the warden's death: stores the lease for the next warden and kills leftover processes. */
void agent_outlive_warden(struct agent *agent);

#endif
