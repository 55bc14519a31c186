#include "agent/launch/decide/environment.h"
#include "agent/helpers/warden/protocol.h"
#include "lib/base/each.h"
#include "lib/base/utc.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include <string.h>

#define PREFIX "BROOD_"
#define PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

G_GNUC_PRINTF(2, 3)
static void add(GPtrArray *variables, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_ptr_array_add(variables, g_strdup_vprintf(format, arguments));
    va_end(arguments);
}

/* Adds a variable of the spec. BROOD_ names are ignored; a later value replaces an earlier one. */
static void add_own(GPtrArray *variables, guint given, const Brood__StringEntry *own)
{
    if (g_str_has_prefix(own->key, PREFIX) || own->key[0] == '\0' || strchr(own->key, '=') != NULL)
        return;
    g_autofree char *value =
        given > 0 ? expansion_apply(own->value, (char *const *)variables->pdata, given)
                  : g_strdup(own->value);
    g_autofree char *name = g_strconcat(own->key, "=", NULL);
    for (guint i = 0; i < variables->len; i++) {
        if (g_str_has_prefix(g_ptr_array_index(variables, i), name)) {
            g_ptr_array_remove_index(variables, i);
            break;
        }
    }
    add(variables, "%s%s", name, value);
}

static bool is_of_notify(const char *name)
{
    return strcmp(name, "NOTIFY_SOCKET") == 0 || strcmp(name, "WATCHDOG_USEC") == 0;
}

bool environment_is_reserved(const char *name)
{
    return g_str_has_prefix(name, PREFIX) || is_of_notify(name);
}

char *environment_application(const Brood__ChildSpec *spec)
{
    const char *application = spec_application(spec);
    bool is_surge = application == spec->name && is_surge_name(spec->name);
    return g_strndup(application, strlen(application) - (is_surge ? strlen(SURGE_SUFFIX) : 0));
}

/* Whether the spec has `expose`, and publishes no port. */
static bool is_only_exposed(const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (!spec_port_is_local(spec, port->key)) return false;
    return spec->expose != NULL;
}

/* The `bin` of `artifacts` comes first, and the directory `last` at the end. Both may be NULL. */
static void add_path(GPtrArray *variables, const char *artifacts, const char *last)
{
    g_autofree char *first =
        artifacts != NULL ? g_strconcat(artifacts, "/bin:", NULL) : g_strdup("");
    g_auto(GStrv) usual = g_strsplit(PATH, ":", -1);
    if (last == NULL || g_strv_contains((const char *const *)usual, last))
        add(variables, "PATH=%s" PATH, first);
    else add(variables, "PATH=%s" PATH ":%s", first, last);
}

/* The directory comes after any that the spec names. */
static void extend_search_path(GPtrArray *variables, const char *name, const char *libraries_dir,
                               const char *language)
{
    g_autofree char *label = g_strconcat(name, "=", NULL);
    for (guint i = 0; i < variables->len; i++) {
        if (!g_str_has_prefix(variables->pdata[i], label)) continue;
        g_autofree char *given = g_ptr_array_steal_index(variables, i);
        bool is_empty = strcmp(given, label) == 0; /* which would add the working directory */
        add(variables, "%s%s%s/%s", given, is_empty ? "" : ":", libraries_dir, language);
        return;
    }
    add(variables, "%s%s/%s", label, libraries_dir, language);
}

/* A resource that had seen a higher token from a copy would reject the original. */
static uint64_t fencing_token(const struct environment_facts *facts)
{
    return facts->is_copy ? 0 : facts->epoch * 65536 + facts->incarnation;
}

static void add_defaults(GPtrArray *variables, const Brood__ChildSpec *spec,
                         const struct environment_facts *facts)
{
    add_path(variables, artifacts_are_cwd(spec) ? facts->artifacts : NULL,
             spec->api != NULL ? facts->program_dir : NULL);
    add(variables, "LANG=C.UTF-8");       /* many programs assume ASCII otherwise */
    add(variables, "PYTHONUNBUFFERED=1"); /* or print() is logged late, and lost after a signal */
    add(variables, "HOME=%s",
        facts->key == NULL && facts->home != NULL ? facts->home : facts->data_dir);
    add(variables, "LOGNAME=%s", facts->user);
    add(variables, "USER=%s", facts->user);
    add(variables, "SHELL=%s", facts->shell);
}

char **environment_variables(const Brood__ChildSpec *spec, const struct environment_facts *facts)
{
    GPtrArray *variables = g_ptr_array_new_with_free_func(g_free);
    g_auto(GStrv) names = expansion_names(spec, facts->node);
    for (char **name = names; *name != NULL; name++)
        add(variables, "%s", *name);
    add(variables, PREFIX "FENCE=%" G_GUINT64_FORMAT, fencing_token(facts));
    add(variables, PREFIX "EPOCH=%" G_GUINT64_FORMAT, facts->epoch);
    add(variables, PREFIX "INCARNATION=%u", facts->incarnation);
    add(variables, PREFIX "RELEASE=%" G_GUINT64_FORMAT, facts->release);
    if (facts->git_sha != NULL) add(variables, PREFIX "GIT_SHA=%s", facts->git_sha);
    add(variables, PREFIX "NODE=%s", facts->node);
    const char *address = is_only_exposed(spec) ? "127.0.0.1" : facts->address;
    if (address != NULL) add(variables, PREFIX "ADDRESS=%s", address);
    if (facts->url != NULL) add(variables, PREFIX "URL=%s", facts->url);
    g_autofree char *application = environment_application(spec);
    add(variables, PREFIX "APPLICATION=%s", application);
    add(variables, PREFIX "DATA_DIR=%s", facts->data_dir);
    if (facts->key != NULL) add(variables, PREFIX "KEY=%s", facts->key);
    EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters) {
        g_autofree char *name = parameter_variable(declared);
        const char *value = parameter_value(declared, facts->parameters);
        if (value != NULL) add(variables, "%s=%s", name, value);
    }
    if (facts->due_at_ms != 0) {
        char due_at[UTC_SIZE];
        utc_format(facts->due_at_ms, due_at);
        add(variables, PREFIX "DUE_AT=%s", due_at);
    }
    if (facts->gets_state) add(variables, PREFIX "HANDOFF=1");
    if (facts->artifacts != NULL) add(variables, PREFIX "ARTIFACTS=%s", facts->artifacts);
    if (spec->channel) add(variables, PREFIX "CHANNEL_FD=%d", WARDEN_CHANNEL_FD);
    if (facts->channel_socket != NULL)
        add(variables, PREFIX "CHANNEL_SOCKET=%s", facts->channel_socket);
    for (size_t i = 0; facts->api_variables != NULL && facts->api_variables[i] != NULL; i++)
        add(variables, "%s", facts->api_variables[i]);
    for (size_t i = 0; i < facts->port_count; i++) {
        g_autofree char *name = expansion_port_name(facts->ports[i]->key);
        add(variables, "%s=%u", name, facts->ports[i]->value);
    }
    EACH_INDEXED (const Brood__PortEntry, port, facts->port_count, facts->ports[port_index])
        if (expose_has_port(spec, port->key)) add(variables, "PORT=%u", port->value);
    guint given = variables->len;
    add_defaults(variables, spec, facts);
    if (facts->notify_socket != NULL) add(variables, "NOTIFY_SOCKET=%s", facts->notify_socket);
    if (facts->watchdog_usec > 0)
        add(variables, "WATCHDOG_USEC=%" G_GUINT64_FORMAT, facts->watchdog_usec);
    EACH_REPEATED (const Brood__StringEntry, own, spec, env) {
        if (facts->notify_socket != NULL && is_of_notify(own->key)) continue;
        add_own(variables, given, own);
    }
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        g_autofree char *value = secret_text(entry->value);
        const Brood__StringEntry secret = {.key = entry->key, .value = value};
        if (facts->notify_socket != NULL && is_of_notify(secret.key)) continue;
        add_own(variables, 0, &secret); /* 0: no substitution */
    }
    if (facts->libraries_dir != NULL) {
        extend_search_path(variables, "PYTHONPATH", facts->libraries_dir, "python");
        extend_search_path(variables, "NODE_PATH", facts->libraries_dir, "javascript");
    }
    g_ptr_array_add(variables, NULL);
    return (char **)g_ptr_array_free(variables, FALSE);
}

char *environment_directory(const Brood__ChildSpec *spec, char *const *variables)
{
    const char *path = spec->cwd;
    if (path == NULL && (spec_is_key(spec) || spec_is_isolated(spec))) path = "${BROOD_DATA_DIR}";
    if (path == NULL) return NULL;
    return expansion_apply(path, variables, g_strv_length((char **)variables));
}

char **environment_arguments(const Brood__ChildSpec *spec, char *const *variables)
{
    /* Every user can read a command line, so it never gets a secret. */
    bool is_port_secret = secrets_find(spec, "PORT") != NULL;
    g_autoptr(GPtrArray) public = g_ptr_array_new();
    for (; *variables != NULL; variables++)
        if (!is_port_secret || !g_str_has_prefix(*variables, "PORT="))
            g_ptr_array_add(public, *variables);
    char **arguments = g_new0(char *, spec->n_command + 1);
    for (size_t i = 0; i < spec->n_command; i++)
        arguments[i] = expansion_apply(spec->command[i], (char **)public->pdata, public->len);
    return arguments;
}
