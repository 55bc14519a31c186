#include "raft_fsm/commands/secret_rights.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

#define DEPLOY BROOD__RULE__RIGHT__DEPLOY

struct secret_rights {
    const struct state *state;
    const Brood__Token *token;
    spec_control controls;
    GHashTable *surveys; /* struct survey, by application and workload */
};

/* ------------------------------------------------------------------ who uses a secret */

/* The kinds of spec that name a secret. An "own" spec is one that the token controls. */
enum { USER_OWN = 1, USER_FOREIGN = 2 };

/* Both tables map the name of a secret to a combination of those flags. */
struct survey {
    GHashTable *present;
    GHashTable *former; /* from the releases that are kept; NULL until it is needed */
};

struct tally {
    const struct secret_rights *rights;
    GHashTable *users; /* one of the tables of a survey */
    GHashTable *seen;  /* the specs that have been counted */
};

static void survey_free(void *data)
{
    struct survey *survey = data;
    g_hash_table_unref(survey->present);
    g_clear_pointer(&survey->former, g_hash_table_unref);
    g_free(survey);
}

static unsigned flags_of(GHashTable *users, const char *name)
{
    return GPOINTER_TO_UINT(g_hash_table_lookup(users, name));
}

static void count_user(const char *workload, const struct spec *spec, void *data)
{
    const struct tally *tally = data;
    if (spec == NULL || spec->rare->secrets == NULL) return;
    if (!g_hash_table_add(tally->seen, (struct spec *)spec)) return;

    const struct secret_rights *rights = tally->rights;
    bool is_own = rights->controls(rights->state, rights->token, workload, spec);
    for (char **name = spec->rare->secrets; *name != NULL; name++) {
        unsigned flags = flags_of(tally->users, *name) | (is_own ? USER_OWN : USER_FOREIGN);
        g_hash_table_insert(tally->users, *name, GUINT_TO_POINTER(flags));
    }
}

static struct survey *survey_of(struct secret_rights *rights, struct secret_scope scope)
{
    g_autofree char *key = g_strconcat(scope.application, "/", scope.workload, NULL);
    struct survey *survey = g_hash_table_lookup(rights->surveys, key);
    if (survey != NULL) return survey;

    survey = g_new0(struct survey, 1);
    survey->present = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    struct tally tally = {rights, survey->present, seen};
    state_each_secret_user(rights->state, scope, count_user, &tally);
    g_hash_table_insert(rights->surveys, g_steal_pointer(&key), survey);
    return survey;
}

static unsigned present_users(struct secret_rights *rights, struct secret_scope scope,
                              const char *name)
{
    return flags_of(survey_of(rights, scope)->present, name);
}

static unsigned former_users(struct secret_rights *rights, struct secret_scope scope,
                             const char *name)
{
    const struct application *application =
        state_application(rights->state, secret_scope_name(scope));
    if (application == NULL) return 0;
    struct survey *survey = survey_of(rights, scope);
    if (survey->former != NULL) return flags_of(survey->former, name);

    survey->former = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    struct tally tally = {rights, survey->former, seen};
    EACH_REPEATED (const struct release_entry, entry, application, entries) {
        /* Before a workload was moved here, its names meant the secrets of another application. */
        if (entry->revision == NULL ||
            strcmp(entry->revision->spec->application, scope.application) != 0)
            continue;
        count_user(entry->name, entry_spec(entry), &tally);
    }
    return flags_of(survey->former, name);
}

/* ------------------------------------------------------------------ the rules */

static bool may_deploy_all_as_root(const struct secret_rights *rights, struct secret_scope scope)
{
    struct subject application = {.name = scope.workload[0] != '\0' ? scope.workload : NULL,
                                  .application = secret_scope_name(scope)};
    return token_allows_user(rights->token, &application, "root");
}

static bool has_set(const struct secret_rights *rights, const Brood__SecretRecord *record)
{
    return record->set_by != NULL && g_strcmp0(record->set_by, rights->token->id) == 0;
}

/* A value that was set in advance is meant for whoever deploys the application. */
static bool may_claim(const struct secret_rights *rights, const Brood__SecretRecord *record)
{
    if (record->workload[0] != '\0') return state_workload(rights->state, record->workload) != NULL;
    return access_supervisor(rights->token, DEPLOY, record->application, NULL);
}

static bool may_read(struct secret_rights *rights, struct secret_scope scope, const char *name)
{
    const Brood__SecretRecord *record = state_secret(rights->state, scope, name);
    if (may_deploy_all_as_root(rights, scope)) return true;
    /* The command may create it, by copying it from another application. */
    if (record == NULL) return (former_users(rights, scope, name) & USER_FOREIGN) == 0;
    unsigned users = present_users(rights, scope, name);
    if (users != 0) return (users & USER_OWN) != 0;
    if (has_set(rights, record)) return true;
    users = former_users(rights, scope, name);
    if (users != 0) return users == USER_OWN;
    return record->unclaimed && may_claim(rights, record);
}

static bool may_change(struct secret_rights *rights, struct secret_scope scope, const char *name)
{
    /* Such an application has no workload besides the one that the token may deploy. */
    if (scope.workload[0] != '\0') return true;
    if (may_deploy_all_as_root(rights, scope)) return true;
    const Brood__SecretRecord *record = state_secret(rights->state, scope, name);
    unsigned users = present_users(rights, scope, name);
    if (users != 0) return users == USER_OWN;
    /* A rollback would give the value to the former users. */
    if (former_users(rights, scope, name) & USER_FOREIGN) return false;
    if (record == NULL || !record->unclaimed) return true;
    return has_set(rights, record) || may_claim(rights, record);
}

/* It does not name the other workloads, which the token may be unable to read. */
static bool refuse(const struct secret_rights *rights, struct secret_scope scope, const char *name,
                   const char *verb, struct fault *fault)
{
    return fault_set(fault, FAULT_FORBIDDEN, "/secrets",
                     "permission denied: the token '%s' cannot %s the secret '%.64s' of '%s', "
                     "because it lacks the right 'deploy' for a workload that the secret is for",
                     rights->token->name, verb, name, secret_scope_name(scope));
}

/* ------------------------------------------------------------------ the interface */

struct secret_rights *secret_rights_new(const struct state *state, const Brood__Token *token,
                                        spec_control controls)
{
    struct secret_rights *rights = g_new(struct secret_rights, 1);
    *rights = (struct secret_rights){.state = state, .token = token, .controls = controls};
    rights->surveys = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, survey_free);
    return rights;
}

void secret_rights_free(struct secret_rights *rights)
{
    g_hash_table_unref(rights->surveys);
    g_free(rights);
}

bool secret_rights_check_change(struct secret_rights *rights, struct secret_scope scope,
                                const char *name, struct fault *fault)
{
    if (may_change(rights, scope, name)) return true;
    return refuse(rights, scope, name, "change", fault);
}

bool secret_rights_check_spec(struct secret_rights *rights, const char *application,
                              const char *workload, const Brood__ChildSpec *spec,
                              struct fault *fault)
{
    struct secret_scope scope = secret_scope_of(application, workload);
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const char *name = secret_name(entry);
        if (!entry->value->set) continue;
        if (entry->value->has_value || entry->value->withheld) {
            if (!secret_rights_check_change(rights, scope, name, fault)) return false;
        } else if (!may_read(rights, scope, name)) {
            return refuse(rights, scope, name, "use", fault);
        }
    }
    return true;
}
