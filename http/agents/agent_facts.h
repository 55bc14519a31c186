/* agent_facts.h — what the leader knows about each agent's certificate, processes and HTTP port.
 * Renewals show the first two. The port needs probes, because the agent opens the connection for
 * its renewals. Not replicated. Any thread; take the state's lock first. */
#ifndef BROOD_HTTP_AGENTS_AGENT_FACTS_H
#define BROOD_HTTP_AGENTS_AGENT_FACTS_H

#include "controlplane/decide/cluster_problems.h"
#include "http/core/request.h"
#include "lib/model/auth/renewal.h"
#include "lib/tls/watch.h"

#define AGENT_UNREACHABLE_PROBES 2 /* one may fail while the agent restarts */

struct agent_fact {
    struct validity validity;   /* of its certificate; all zero: unknown */
    char error[TLS_ERROR_SIZE]; /* why it does not use the files on its disk, or "" */
    uint64_t authority_version; /* of its certificate */
    struct renewal_attempts attempts;
    char renewal_error[TLS_ERROR_SIZE]; /* why the last of them failed, or "" */
    char refusal[TLS_ERROR_SIZE];       /* the last one since its last lease request, or "" */
    unsigned failed_probes;             /* in a row */
    uint64_t probe_due_ms;
    uint64_t erased_index; /* as in LeaseRequest */
    uint64_t session;      /* in which it has reported `processes` */
    struct process_facts processes;
    char proxy_failure[TLS_ERROR_SIZE];
    uint64_t proxy_failure_ms; /* when that was last reported, by clock_boot_ms; 0: never */
};
struct agent_facts *agent_facts_new(void);
void agent_facts_free(struct agent_facts *facts);

/* The agent of `node` has shown this certificate, or none, with this request. */
void agent_facts_record(struct agent_facts *facts, const char *node,
                        const struct tls_identity *shown, const Brood__LeaseRequest *request);
/* A request was refused whose sender has proven to hold a key or a certificate of `node`. */
void agent_facts_record_refusal(struct agent_facts *facts, const char *node, const char *reason);
/* A proxy cannot reach processes on `node`. `text` is untrusted. */
void agent_facts_record_proxy_failure(struct agent_facts *facts, const char *node,
                                      const char *text);
/* That text, borrowed from `fact`, unless the proxies have stopped repeating it; otherwise NULL. */
const char *agent_fact_proxy_failure(const struct agent_fact *fact);
/* The refusal that explains why the node is absent, borrowed from `fact`; NULL if there is none. */
const char *agent_fact_refusal(const struct agent_fact *fact, const struct node_record *node);
/* Whether the grant for that request should ask the node to renew its certificate; if so, counts
 * the attempt. `authority_version` is that of the cluster's CA, and `date_ms` the time of day. */
bool agent_facts_ask_renewal(struct agent_facts *facts, const char *node,
                             uint64_t authority_version, uint64_t date_ms);
/* A copy; all zero if the node has not renewed its lease here. */
struct agent_fact agent_facts_get(struct agent_facts *facts, const char *node);
/* What the node has reported in its current session; empty if it is gone. */
struct process_facts agent_facts_processes(struct agent_facts *facts,
                                           const struct node_record *node);
/* Forgets removed nodes, and begins at most one probe. Takes the state's read lock. */
void agent_facts_tick(struct agent_facts *facts, struct http_thread *thread);

#endif
