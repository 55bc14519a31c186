#include "raft_fsm/store/host_claims.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications.h"
#include <string.h>

/* The values are borrowed names. */
struct claims {
    GHashTable *owners;  /* host → application */
    GHashTable *covered; /* wildcard → the application with hosts below it, or `several` */
    GHashTable *given;   /* host → workload, among the specs that are checked */
    char *domain;
};

static const char several[] = "";

static void add_claim(struct claims *claims, const char *host, const char *application)
{
    g_hash_table_insert(claims->owners, (char *)host, (char *)application);
    char *wildcard = expose_wildcard_of(host);
    if (wildcard == NULL) return;
    const char *known = g_hash_table_lookup(claims->covered, wildcard);
    if (known != NULL && strcmp(known, application) != 0) application = several;
    g_hash_table_insert(claims->covered, wildcard, (char *)application);
}

/* A workload that is about to move to another application takes its names along. */
static void add_revision(struct claims *claims, const struct workload *workload,
                         const struct revision *revision, const Brood__ChildSpec *next)
{
    if (revision == NULL || revision->spec->rare->hosts == NULL) return;
    const char *application = next != NULL
                                  ? spec_application(next)
                                  : application_name(workload->name, workload->wanted->spec);
    for (char **host = revision->spec->rare->hosts; *host != NULL; host++)
        add_claim(claims, *host, application);
}

static void add_state(struct claims *claims, const struct state *state,
                      Brood__ChildSpec *const *specs, size_t count)
{
    g_autoptr(GHashTable) by_name = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < count; i++)
        g_hash_table_insert(by_name, specs[i]->name, specs[i]);
    EACH_WORKLOAD (workload, walk_workloads(state, NULL)) {
        const Brood__ChildSpec *next = g_hash_table_lookup(by_name, workload->name);
        add_revision(claims, workload, workload->wanted, next);
        if (!workload->ran_well) add_revision(claims, workload, workload->last_good, next);
    }
}

static bool is_foreign(GHashTable *table, const char *host, const char *application)
{
    const char *owner = host != NULL ? g_hash_table_lookup(table, host) : NULL;
    return owner != NULL && strcmp(owner, application) != 0;
}

static bool check_host(struct claims *claims, const Brood__ChildSpec *spec, const char *host,
                       const char *field, struct fault *fault)
{
    const char *application = spec_application(spec), *workload, *key;
    g_autofree char *parts = g_strdup(host), *wildcard = expose_wildcard_of(host);
    if (expose_split_host(parts, claims->domain, &workload, &key))
        return fault_set(fault, FAULT_INVALID, field,
                         "the host '%s' of '%s' is below the proxy's domain '%s', whose names "
                         "belong to the services of those names",
                         host, spec->name, claims->domain);
    const char *other = g_hash_table_lookup(claims->given, host);
    if (other != NULL && strcmp(other, spec->name) != 0)
        return fault_set(fault, FAULT_EXISTS, field, "'%s' and '%s' both have the host '%s'", other,
                         spec->name, host);
    /* The owner is not named, because the caller may not be allowed to see it. */
    if (is_foreign(claims->owners, host, application) ||
        is_foreign(claims->owners, wildcard, application) ||
        is_foreign(claims->covered, host, application))
        return fault_set(fault, FAULT_EXISTS, field,
                         "the host '%s' of '%s' is in use by another application", host,
                         spec->name);
    g_hash_table_insert(claims->given, (char *)host, spec->name);
    add_claim(claims, host, application);
    return true;
}

static size_t count_hosts(const Brood__ChildSpec *spec)
{
    return spec->expose != NULL ? spec->expose->n_hosts : 0;
}

bool host_claims_check(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                       const char *field, struct fault *fault)
{
    size_t total = 0;
    for (size_t i = 0; i < count; i++)
        total += count_hosts(specs[i]);
    if (total == 0) return true;
    g_autoptr(GHashTable) owners = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) covered = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GHashTable) given = g_hash_table_new(g_str_hash, g_str_equal);
    g_autofree char *domain =
        expose_url_domain(server_settings_proxy_url(state_settings(state).servers));
    struct claims claims = {owners, covered, given, domain};
    add_state(&claims, state, specs, count);
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < count_hosts(specs[i]); k++)
            if (!check_host(&claims, specs[i], specs[i]->expose->hosts[k], field, fault))
                return false;
    return true;
}

/* Two applications can share a name only after a rollback has restored a removed workload. */
bool host_claim_precedes(const struct workload *first, const struct workload *second)
{
    bool is_shared = strcmp(application_name(first->name, first->wanted->spec),
                            application_name(second->name, second->wanted->spec)) == 0;
    return is_shared ? first->spec_index > second->spec_index
                     : first->spec_index < second->spec_index;
}

static bool has_host(const struct workload *workload, const char *host)
{
    const char *const *hosts = (const char *const *)workload->wanted->spec->rare->hosts;
    return hosts != NULL && g_strv_contains(hosts, host);
}

static bool is_shadowed(const struct state *state, const struct workload *service,
                        const char *wildcard, const char *key)
{
    if (!has_host(service, wildcard)) return true; /* a newer release has dropped it */
    g_autofree char *host = g_strconcat(key, ".", wildcard + strlen(EXPOSE_WILDCARD), NULL);
    const char *application = application_name(service->name, service->wanted->spec);
    EACH_WORKLOAD (other, walk_workloads_of(state, application, NULL)) {
        if (other == service) continue;
        if (has_host(other, host)) return true;
        if (has_host(other, wildcard) && host_claim_precedes(other, service)) return true;
    }
    return false;
}

bool host_claims_shadow_key(const struct state *state, const struct child_record *child)
{
    char **hosts = child->is_worker ? child_assigned_spec(child)->rare->hosts : NULL;
    const struct workload *service =
        hosts != NULL ? state_service(state, child->spec->service) : NULL;
    for (char **host = hosts; service != NULL && *host != NULL; host++)
        if (g_str_has_prefix(*host, EXPOSE_WILDCARD) &&
            is_shadowed(state, service, *host, child_key(child)))
            return true;
    return false;
}
