#include "agent/users/decide/user_report.h"
#include "lib/base/each.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/spec.h"
#include <string.h>

#define FIRST_UNPRIVILEGED_PORT 1024

static bool mentions_permission(const char *text)
{
    static const char *const phrases[] = {"permission", "denied", "not permitted", "EACCES",
                                          "EPERM"};
    for (size_t i = 0; i < G_N_ELEMENTS(phrases); i++)
        if (strcasestr(text, phrases[i]) != NULL) return true;
    return false;
}

static bool may_be_due_to_isolation(const char *text, const Brood__ChildSpec *spec)
{
    return spec_is_isolated(spec) && (strcasestr(text, "read-only file") != NULL ||
                                      strcasestr(text, "permission denied") != NULL);
}

/* An entry point that prepares its files as root and then changes its user fails at one of these
 * steps, or checks its uid first. */
static bool mentions_root(const char *text)
{
    static const char *const phrases[] = {"as root",         "be root",   "you root",   "root user",
                                          "root privileges", "superuser", "super-user", "chown",
                                          "setuid",          "su-exec",   "gosu",       "su:"};
    for (size_t i = 0; i < G_N_ELEMENTS(phrases); i++)
        if (strcasestr(text, phrases[i]) != NULL) return true;
    /* Unlike EACCES, EPERM is rarely about a file's mode. The filter's denials are explained. */
    if (strstr(text, "the sandbox denied") != NULL) return false;
    return strcasestr(text, "operation not permitted") != NULL;
}

/* Whether the write may have gone to the artifacts, by their path or as the working directory. */
static bool may_concern_artifacts(const char *text, const Brood__ChildSpec *spec)
{
    if (spec->n_artifacts == 0) return false;
    if (strstr(text, ISOLATION_ARTIFACTS_PATH "/") != NULL) return true;
    return spec->cwd != NULL && (artifacts_hold_path(spec, spec->cwd) ||
                                 sandbox_path_is_within(spec->cwd, ISOLATION_ARTIFACTS_PATH));
}

/* Static. */
static const char *advise_on_writing(const char *text, const Brood__ChildSpec *spec)
{
    bool is_in_artifacts = may_concern_artifacts(text, spec);
    if (spec->image != NULL && is_in_artifacts)
        return "the image and /app are read-only: write to $BROOD_DATA_DIR or /tmp, or name the "
               "directory in image.data_path";
    if (spec->image != NULL)
        return "the image is read-only: name the directory in image.data_path to keep its files, "
               "or in 'directories' for scratch files, or write to $BROOD_DATA_DIR or /tmp";
    if (is_in_artifacts)
        return "/app is read-only; an isolated child writes to BROOD_DATA_DIR, /tmp, and "
               "sandbox.writable";
    return "an isolated child writes to BROOD_DATA_DIR, /tmp, and sandbox.writable";
}

static bool lacks_port_capability(const Brood__ChildSpec *spec)
{
    if (spec_process(spec)->n_ambient_capabilities > 0) return false;
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (port->value != 0 && port->value < FIRST_UNPRIVILEGED_PORT &&
            !spec_port_is_private(spec, port->key))
            return true;
    return false;
}

/* Without `always`, only a text that mentions a permission or an unseen path is changed. */
static void name_user(char **text, bool always, const char *user, const Brood__ChildSpec *spec,
                      GPtrArray *texts)
{
    if (*text == NULL) return;
    g_autofree char *unseen = sandbox_explain_missing_path(spec, *text);
    bool needs_root = spec->image != NULL && mentions_root(*text);
    bool is_known = unseen != NULL || needs_root || may_be_due_to_isolation(*text, spec);
    if (!is_known && !always && !mentions_permission(*text)) return;
    const char *advice = NULL;
    if (unseen != NULL) advice = unseen;
    else if (needs_root)
        advice = "the image seems to need root, but runs only as this user: set 'command' to skip "
                 "an entry point that changes owners or users, or use an unprivileged variant";
    else if (lacks_port_capability(spec))
        advice = "a port below 1024 may need CAP_NET_BIND_SERVICE in process.ambient_capabilities";
    else if (may_be_due_to_isolation(*text, spec)) advice = advise_on_writing(*text, spec);
    *text = g_strdup_printf("%s (the child's user is '%s'%s%s)", *text, user,
                            advice != NULL ? "; " : "", advice != NULL ? advice : "");
    g_ptr_array_add(texts, *text);
}

/* Whether the text says that a file is missing which the command names by a relative path. */
static bool misses_own_file(const char *text, const Brood__ChildSpec *spec)
{
    if (spec->cwd != NULL || spec_has_downloads(spec) || !sandbox_mentions_missing_file(text))
        return false;
    for (size_t i = 1; i < spec->n_command; i++) {
        const char *word = spec->command[i] + (g_str_has_prefix(spec->command[i], "./") ? 2 : 0);
        if (*word != '/' && strchr(word, '.') != NULL && strstr(text, word) != NULL) return true;
    }
    return false;
}

/* Names the remedy for two mistakes about the program's own directory. */
static void explain_directory(char **text, const Brood__ChildSpec *spec, GPtrArray *texts)
{
    if (*text == NULL) return;
    const char *advice = NULL;
    if (misses_own_file(*text, spec))
        advice = "to upload the program's directory, write 'source: .' in its manifest";
    else if (artifacts_are_cwd(spec) && !spec_is_isolated(spec) &&
             (strcasestr(*text, "read-only file") != NULL ||
              strcasestr(*text, "permission denied") != NULL))
        advice = "the working directory is read-only: write to $BROOD_DATA_DIR";
    if (advice == NULL) return;
    *text = g_strdup_printf("%s (%s)", *text, advice);
    g_ptr_array_add(texts, *text);
}

void user_report_fill(Brood__ChildStatus *report, const Brood__ChildSpec *spec,
                      const char *own_user, bool is_dynamic, GPtrArray *texts)
{
    if (report->failure == BROOD__CHILD_STATUS__FAILURE__CRASH)
        explain_directory(&report->reason, spec, texts);
    if (report->last_exit != NULL) explain_directory(&report->last_failure, spec, texts);
    const char *user = report->user;
    if (user == NULL) return;
    if (spec->user != NULL || strcmp(user, own_user) == 0) report->user = NULL;
    if (strcmp(user, "root") == 0) return;
    /* A program may describe its error in other words, or only in its log. If its author has not
     * chosen the user, that user is a likely cause of any error exit. */
    bool is_suspect = is_dynamic && report->last_exit != NULL && report->last_exit->code > 0;
    bool has_crashed = report->failure == BROOD__CHILD_STATUS__FAILURE__CRASH;
    name_user(&report->reason, is_suspect && has_crashed, user, spec, texts);
    name_user(&report->last_failure, is_suspect, user, spec, texts);
    name_user(&report->reload_error, false, user, spec, texts);
    name_user(&report->stop_error, false, user, spec, texts);
}
