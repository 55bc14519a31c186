/* url_verdict.c — tells where visitors reach a workload, and what they still lack. */
#include "controlplane/decide/verdict/evaluation.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/manifest/key_rules.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <string.h>

/* Browsers and curl resolve every name below it, without a name server. */
#define LOCAL_DOMAIN "localhost"

static bool has_domain(struct expose_proxy proxy)
{
    g_autofree char *domain = expose_url_domain(proxy.url);
    return strcmp(domain, LOCAL_DOMAIN) != 0;
}

static bool visitors_create_keys(const Brood__ChildSpec *spec)
{
    if (spec->on_demand == NULL) return true;
    EACH_REPEATED (const Brood__KeyParameter, parameter, spec->on_demand, parameters)
        if (parameter->default_ == NULL) return false;
    return spec->on_demand->auto_create;
}

/* Returns a key that a visit would create, or NULL. */
static const char *example_key(const Brood__ChildSpec *spec)
{
    static const char *const keys[] = {"alice", "1"};
    if (!visitors_create_keys(spec)) return NULL;
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++)
        if (key_check_new(spec, keys[i], &(struct fault){0})) return keys[i];
    return NULL;
}

/* For g_free; NULL if there is none. */
static char *example_url(const struct workload *workload, const Brood__ChildSpec *spec,
                         struct expose_proxy proxy)
{
    /* Without a domain, the spec's own hosts are unlikely to lead to this cluster. */
    Brood__Expose expose = *spec->expose;
    if (!has_domain(proxy)) expose.n_hosts = 0;
    if (workload->wanted->count != COUNT_ON_DEMAND)
        return expose_workload_url(&expose, proxy, workload->name, false);
    const char *key = example_key(spec);
    return key != NULL ? expose_key_url(&expose, proxy, workload->name, key) : NULL;
}

/* For g_free; NULL if nothing is known to be missing. The servers know only of the proxy that runs
 * as a service. `brood dev` runs its own, and stores its URL in a cluster that is open. */
static char *describe_missing_proxy(const struct state *state, struct expose_proxy proxy)
{
    const struct workload *service = state_workload(state, EXPOSE_PROXY_SERVICE);
    bool has_url = strcmp(proxy.url, EXPOSE_URL_DEFAULT) != 0;
    if (service == NULL && !has_url)
        return advice_append("no proxy is enabled", ADVICE_ENABLE_PROXY, NULL, NULL);
    if (service == NULL && state_authority(state) != NULL)
        return advice_append("no proxy is enabled", ADVICE_ENABLE_PROXY_UNLESS_OWN, NULL, NULL);
    if (service == NULL) return NULL;
    if (service->stopped)
        return advice_append("the proxy is stopped", ADVICE_START, service->name, NULL);
    if (has_domain(proxy)) return NULL;
    return advice_append("the proxy has no domain, so the URL works only on its own machines",
                         ADVICE_SET_PROXY_URL, NULL, NULL);
}

void evaluation_add_url(struct evaluation *evaluation, const char *name)
{
    const struct state *state = evaluation->state;
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || !workload->wanted->spec->exposed) return;
    if (!access_name(state, evaluation->expected->token, BROOD__RULE__RIGHT__READ, name, NULL))
        return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(workload->wanted->spec);
    struct expose_proxy proxy = state_proxy(state);
    bool is_on_demand = workload->wanted->count == COUNT_ON_DEMAND;

    Brood__WorkloadUrl *shown = message_new(&brood__workload_url__descriptor);
    shown->name = g_strdup(name);
    shown->url = expose_workload_url(spec->expose, proxy, name, is_on_demand);
    shown->example_url = example_url(workload, spec, proxy);
    if (g_strcmp0(shown->example_url, shown->url) == 0)
        g_clear_pointer(&shown->example_url, g_free);
    shown->missing = describe_missing_proxy(state, proxy);
    if (shown->missing == NULL && is_on_demand && !visitors_create_keys(spec))
        shown->missing =
            advice_append("visitors cannot create keys", ADVICE_CREATE_KEY, name, NULL);
    MESSAGE_APPEND(evaluation->verdict, urls, shown);
}
