/* secrets_merge.c — what a write keeps, sets and removes. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/spec/spec.h"
#include <glib.h>

/* Sealing is deterministic, so this needs no key. */
static bool has_same_value(const Brood__Secret *a, const Brood__Secret *b)
{
    return g_strcmp0(a->sealed_with, b->sealed_with) == 0 && a->value.len == b->value.len &&
           (a->value.len == 0 || memcmp(a->value.data, b->value.data, a->value.len) == 0);
}

/* False: there is nothing to keep. */
static bool merge_entry(Brood__SecretEntry *entry, const Brood__Secret *stored, uint64_t at_ms)
{
    if (stored != NULL && (!entry->value->has_value || has_same_value(entry->value, stored))) {
        message_free(entry->value);
        entry->value = message_copy(&stored->base);
    } else {
        /* The date is all that a diff can show, so it must change even within a millisecond. */
        bool is_tied = stored != NULL && stored->set_at >= at_ms && stored->set_at < at_ms + 1000;
        MESSAGE_SET(entry->value, set_at, is_tied ? stored->set_at + 1 : at_ms);
    }
    return entry->value->has_value;
}

static void add_unmentioned(Brood__ChildSpec *spec, const Brood__ChildSpec *stored)
{
    size_t most = spec->n_secrets + stored->n_secrets;
    spec->secrets = g_renew(Brood__SecretEntry *, spec->secrets, most);
    for (size_t i = 0; i < stored->n_secrets; i++)
        if (secrets_find(spec, stored->secrets[i]->key) == NULL)
            spec->secrets[spec->n_secrets++] = message_copy(&stored->secrets[i]->base);
    json_sort_entries((ProtobufCMessage **)spec->secrets, spec->n_secrets);
}

static void drop_removed(Brood__ChildSpec *spec)
{
    size_t kept = 0;
    for (size_t i = 0; i < spec->n_secrets; i++)
        if (spec->secrets[i]->value->set) spec->secrets[kept++] = spec->secrets[i];
        else message_free(spec->secrets[i]);
    spec->n_secrets = kept;
}

static bool merge_entries(Brood__ChildSpec *spec, const Brood__ChildSpec *stored, uint64_t at_ms,
                          struct fault *fault)
{
    struct json_path path = json_path_start("/secrets");
    if (stored != NULL) add_unmentioned(spec, stored);
    drop_removed(spec);
    EACH_REPEATED (Brood__SecretEntry, entry, spec, secrets) {
        if (merge_entry(entry, secrets_find(stored, entry->key), at_ms)) continue;
        return json_path_refuse_key(&path, entry->key, fault,
                                    "'%s' has no stored secret '%.64s' to keep: specify the "
                                    "secret's value",
                                    spec->name, entry->key);
    }
    return true;
}

bool secrets_merge(Brood__ChildSpec *spec, const Brood__ChildSpec *stored, uint64_t at_ms,
                   struct fault *fault)
{
    return merge_entries(spec, stored, at_ms, fault) && spec_check_secrets(spec, fault);
}

bool secrets_merge_blindly(Brood__ChildSpec *spec, const Brood__ChildSpec *stored, uint64_t at_ms,
                           struct fault *fault)
{
    for (size_t i = 0; i < spec->n_secrets; i++) {
        Brood__Secret *given = spec->secrets[i]->value;
        if (secrets_find(stored, spec->secrets[i]->key) != NULL) secret_set_value(given, NULL, 0);
        /* A replica with an earlier spec may still have this secret, and is compared too. */
        else if (given->value.len > 0) memset(given->value.data, 0, given->value.len);
    }
    if (!merge_entries(spec, stored, at_ms, fault)) return false;
    /* Padding `env` up to the limit that it shares with the secrets would reveal their sizes. */
    message_autofree Brood__ChildSpec *names = message_copy(&spec->base);
    secrets_drop_values(names);
    return spec_check_secrets(names, fault);
}

static bool has_variable(const Brood__ChildSpec *spec, const char *variable)
{
    for (size_t i = 0; i < spec->n_env; i++)
        if (strcmp(spec->env[i]->key, variable) == 0) return true;
    return false;
}

static bool is_changed(const Brood__ChildSpec *from, const Brood__ChildSpec *to,
                       const char *variable)
{
    const Brood__Secret *before = secrets_find(from, variable), *after = secrets_find(to, variable);
    return before == NULL || after == NULL ? before != after : !has_same_value(before, after);
}

void secrets_follow(Brood__ChildSpec *spec, const Brood__ChildSpec *from,
                    const Brood__ChildSpec *to)
{
    for (size_t i = 0; i < spec->n_secrets; i++)
        if (is_changed(from, to, spec->secrets[i]->key)) spec->secrets[i]->value->set = false;
    drop_removed(spec);
    spec->secrets = g_renew(Brood__SecretEntry *, spec->secrets, spec->n_secrets + to->n_secrets);
    for (size_t i = 0; i < to->n_secrets; i++)
        if (is_changed(from, to, to->secrets[i]->key) && !has_variable(spec, to->secrets[i]->key))
            spec->secrets[spec->n_secrets++] = message_copy(&to->secrets[i]->base);
    json_sort_entries((ProtobufCMessage **)spec->secrets, spec->n_secrets);
}
