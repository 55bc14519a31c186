/* secret: list, set and remove the secrets of applications; make a sealing key, and
 * re-seal all secrets with it. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/rollout_request.h"
#include "cli/secret_input.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static struct {
    bool dry_run, force;
} options;

/* Resolves the name of an application, a workload or a replica. For an application,
 * resource_workload then returns NULL. Returns the exit code. */
static int resolve(struct api *api, struct resource *resource)
{
    int exit_code = resource_find_application(api, &resource->name, &resource->is_exact);
    if (exit_code != EXIT_DONE || !resource->is_exact) return exit_code;
    return resource_resolve(api, resource);
}

static void add_secret_row(struct table *table, const void *item)
{
    const Brood__ApplicationSecret *secret = item;
    table_add(table, secret->name);
    cell_words(table, secret->used_by, secret->n_used_by);
    table_add(table, time_text(secret->changed_at).text);
    table_add(table, secret->sealed_with);
}

static const struct columns secret_columns = {
    .type = &brood__application_secret__descriptor,
    .headings = {"NAME", "USED BY", "CHANGED", "SEALED WITH"},
    .add_row = add_secret_row,
};

static int run_secret(const struct invocation *call)
{
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    int exit_code = resolve(call->api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    g_auto(api_response) response = {0};
    api_read(call->api, "/v1/applications/{}", resource.name, &response);
    message_autofree Brood__Application *application =
        api_decode(&response, &brood__application__descriptor);
    if (application == NULL) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json(json_member(response.json, "secrets"));
    else if (global_options.output == OUTPUT_NAME)
        EACH_REPEATED (const Brood__ApplicationSecret, secret, application, secrets)
            puts(secret->name);
    else show_rows(&secret_columns, application->secrets, application->n_secrets);
    return EXIT_DONE;
}

const struct command secret_command = {
    .name = "secret ls",
    .summary = "List secrets, without their values",
    .usage = "NAME",
    .description = "Lists the secrets of an application, and the workloads that use them. NAME is\n"
                   "the application or one of its workloads. Values are never shown. See also\n"
                   "'brood secret set', 'secret rm' and 'secret key'.",
    .arguments = {1, 1},
    .run = run_secret,
};

/* The body of a request that sets a secret, or removes it if `value` is NULL. For cJSON_Delete. */
static cJSON *patch_new(const char *secret, const char *value)
{
    cJSON *body = cJSON_CreateObject();
    cJSON_AddStringToObject(body, "by", g_get_user_name());
    json_put(cJSON_AddObjectToObject(body, "secrets"), secret,
             value != NULL ? cJSON_CreateString(value) : cJSON_CreateNull());
    return body;
}

static bool patch_application(struct api *api, const char *name, const char *secret,
                              const char *value, struct api_response *response)
{
    g_autoptr(cJSON) body = patch_new(secret, value);
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_autofree char *path =
        api_path("/v1/applications/", name, options.force ? "/secrets?force" : "/secrets");
    struct api_request request = {.method = "PATCH", .path = path, .body = text};
    return api_send(api, &request, response);
}

/* Changes a value without changing any spec. A NULL `value` deletes it. */
static int change_value(struct api *api, const char *name, const char *secret, const char *value)
{
    g_auto(api_response) response = {0};
    if (!patch_application(api, name, secret, value, &response)) return api_fail(&response);
    message_autofree Brood__ActionResponse *change =
        api_decode(&response, &brood__action_response__descriptor);
    if (change == NULL) return api_fail(&response);
    const char *id = change->rollout;
    if (id != NULL) return rollout_follow(api, id);
    bool changed = g_strcmp0(change->action, "none") != 0;
    if (value == NULL && !changed)
        return command_fail(EXIT_NOT_FOUND, "'%s' has no secret '%s'", name, secret);
    if (global_options.output == OUTPUT_JSON) show_json(response.json);
    if (!output_is_for_people()) return EXIT_DONE;
    if (!changed) printf("%s: unchanged\n", name);
    else if (value == NULL) printf("%s: deleted the secret %s\n", name, secret);
    else
        printf("%s: stored the secret %s; nothing needs a restart, so it was not tried\n", name,
               secret);
    return EXIT_DONE;
}

/* The entry of the workload's `secrets` for this variable, or else for the secret of this name.
 * NULL if there is none. */
static const Brood__SecretEntry *find_entry(const struct resource *resource, const char *word)
{
    const Brood__Service *workload = resource_workload(resource);
    if (workload == NULL) return NULL;
    EACH_REPEATED (const Brood__SecretEntry, entry, workload->spec, secrets)
        if (g_strcmp0(entry->key, word) == 0) return entry;
    EACH_REPEATED (const Brood__SecretEntry, entry, workload->spec, secrets)
        if (g_strcmp0(entry->value->name, word) == 0) return entry;
    return NULL;
}

static int set_secret(struct api *api, const char *name, const char *secret, const char *value)
{
    resource_autoclear struct resource resource = {.name = name};
    int exit_code = resolve(api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    if (resource_workload(&resource) == NULL)
        return change_value(api, resource.name, secret, value);
    const Brood__SecretEntry *entry = find_entry(&resource, secret);
    if (entry != NULL && entry->value->name != NULL)
        return change_value(api, resource.name, entry->value->name, value);
    g_autoptr(cJSON) body = patch_new(secret, value);
    return rollout_change(api, &resource, "PATCH", options.force ? "?force" : "", body);
}

static int run_secret_set(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    if (strchr(call->arguments[1], '=') != NULL)
        return command_fail(EXIT_USAGE,
                            "the value must be passed on standard input, not after '='");
    g_autofree char *value = NULL;
    if (isatty(STDIN_FILENO)) value = g_strdup(getpass("Value: "));
    else value = secret_read_file("-", &error);
    if (value == NULL || *value == '\0')
        return command_fail(EXIT_USAGE, "%s",
                            error != NULL ? error->message : "the value must not be empty");
    return set_secret(call->api, call->arguments[0], call->arguments[1], value);
}

static const struct cli_option set_options[] = {
    {"force", 0, OPTION_FLAG(&options.force),
     "Replace the value at once, and keep it even if programs fail with it"},
    {0},
};

const struct command secret_set_command = {
    .name = "secret set",
    .summary = "Set a secret from standard input",
    .usage = "NAME SECRET [OPTION...]",
    .description =
        "Sets a secret from standard input. On a terminal, the command prompts for the\n"
        "value and hides what you type. NAME is an application or one of its workloads.\n"
        "If it is a workload whose spec lacks the secret, the secret is added to it.\n\n"
        "A new value makes a release of the workloads that use the secret, and the\n"
        "command waits for it. If the release fails, they return to the previous value.\n"
        "Once it has succeeded, no rollback restores that value. A job uses the new value\n"
        "in its next run. To replace a value that has leaked, use --force.\n\n"
        "  brood secret set shop DB_PASSWORD <password.txt",
    .arguments = {2, 2},
    .options = {set_options, rollout_wait_options},
    .run = run_secret_set,
};

/* Deletes a value that a workload has just stopped using, unless others still need it. */
static int delete_if_unused(struct api *api, const char *name, const char *secret)
{
    g_auto(api_response) response = {0};
    if (patch_application(api, name, secret, NULL, &response)) return EXIT_DONE;
    if (response.status != 409 && response.status != 403) return api_fail(&response);
    fprintf(stderr,
            "note: the value is kept, because it is still in use; see 'brood secret ls %s'\n",
            name);
    return EXIT_DONE;
}

static int run_secret_remove(const struct invocation *call)
{
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    int exit_code = resolve(call->api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    const Brood__SecretEntry *entry = find_entry(&resource, call->arguments[1]);
    if (entry == NULL) return change_value(call->api, resource.name, call->arguments[1], NULL);
    g_autoptr(cJSON) body = patch_new(entry->key, NULL);
    exit_code = rollout_change(call->api, &resource, "PATCH", "", body);
    if (exit_code != EXIT_DONE) return exit_code;
    return delete_if_unused(call->api, resource.name, text_or(entry->value->name, entry->key));
}

const struct command secret_remove_command = {
    .name = "secret rm",
    .summary = "Remove a secret",
    .usage = "NAME SECRET [OPTION...]",
    .description =
        "Deletes a secret of an application, unless a workload uses it. If NAME is a\n"
        "workload, the secret is first removed from its spec. You cannot roll back to a\n"
        "release that needs the secret until you set it again.\n\n"
        "  brood secret rm web DB_PASSWORD",
    .arguments = {2, 2},
    .options = {rollout_wait_options},
    .run = run_secret_remove,
};

static int run_secret_key(const struct invocation *call)
{
    const char *path = call->arguments[0];
    g_autoptr(GError) error = NULL;
    g_autofree char *text = secret_generate_key(&error);
    if (text == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    /* Never overwrite a key: all secrets sealed with it would be lost. */
    autoclose int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0 && new_file_write_all(fd, text, strlen(text)) && fsync(fd) == 0) return EXIT_DONE;
    int exit_code = command_fail(EXIT_FAILED, "cannot create '%s': %s", path, g_strerror(errno));
    if (fd >= 0) unlink(path); /* a partial key would make the retry fail */
    return exit_code;
}

const struct command secret_key_command = {
    .name = "secret key",
    .summary = "Create a key that seals (encrypts) secrets on disk",
    .usage = "FILE",
    .description = "Writes a new key for --secrets-key-file, readable only by its owner. All\n"
                   "servers need the same key. Store a copy separately from the backups.\n\n"
                   "  brood secret key /etc/brood/secrets.key",
    .arguments = {1, 1},
    .api = API_NONE,
    .run = run_secret_key,
};

static const struct cli_option reseal_options[] = {
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Only list the keys in use and what uses them"},
    {0},
};

static void print_key_uses(const Brood__ResealResponse *reseal)
{
    struct table *table = table_new((const char *const[]){"KEY", "SECRETS", "USED BY", NULL});
    EACH_REPEATED (const Brood__SecretsKeyUse, use, reseal, uses) {
        g_autoptr(GString) names = g_string_new(NULL);
        for (size_t j = 0; j < use->n_names; j++)
            g_string_append_printf(names, "%s%s", j > 0 ? ", " : "", use->names[j]);
        if (use->name_count > use->n_names)
            g_string_append_printf(names, " and %zu more", use->name_count - use->n_names);
        table_add(table, use->key != NULL ? use->key : "(plain)");
        table_add_format(table, "%u", use->secrets);
        table_add(table, names->str);
    }
    show_table(table);
}

/* How many secrets are not sealed with the servers' first key. */
static size_t count_remaining(const Brood__ResealResponse *reseal)
{
    size_t count = 0;
    for (size_t i = 0; i < reseal->n_uses; i++)
        if (reseal->key == NULL || g_strcmp0(reseal->uses[i]->key, reseal->key) != 0)
            count += reseal->uses[i]->secrets;
    return count;
}

static int report_reseal(const Brood__ResealResponse *reseal, char *body)
{
    const char *key = reseal->key;
    bool is_json = global_options.output == OUTPUT_JSON;
    if (is_json) show_json_text(g_strchomp(body));
    else if (reseal->n_uses > 0) print_key_uses(reseal);
    if (reseal->complete) {
        if (!is_json && reseal->n_uses == 0) puts("The cluster stores no secrets.");
        else if (!is_json) printf("All secrets are sealed with the key %s.\n", key);
        if (!is_json)
            puts(
                "Earlier backups still hold the secrets in their old form (unencrypted, or sealed\n"
                "with an old key). So do the servers' logs and snapshots until they are replaced.");
        return EXIT_DONE;
    }
    if (key == NULL)
        return command_fail(EXIT_FAILED,
                            "the servers have no key; start them with --secrets-key-file");
    return command_fail(EXIT_FAILED, "some secrets are not sealed with the key %s (%zu left)%s",
                        key, count_remaining(reseal),
                        options.dry_run ? ""
                                        : "; the leader cannot decrypt them. Add the keys that "
                                          "sealed them to --secrets-key-file on all servers");
}

/* One request re-seals as much as fits into a log entry, so repeat it while it makes progress. */
static int run_secret_reseal(const struct invocation *call)
{
    const struct api_request request = {.method = "POST",
                                        .path = options.dry_run ? "/v1/secrets/reseal?dry_run"
                                                                : "/v1/secrets/reseal"};
    for (size_t before = SIZE_MAX;;) {
        g_auto(api_response) response = {0};
        if (!api_send(call->api, &request, &response)) return api_fail(&response);
        message_autofree Brood__ResealResponse *reseal =
            api_decode(&response, &brood__reseal_response__descriptor);
        if (reseal == NULL) return api_fail(&response);
        size_t remaining = count_remaining(reseal);
        if (options.dry_run || remaining == 0 || remaining >= before)
            return report_reseal(reseal, response.body);
        before = remaining;
    }
}

const struct command secret_reseal_command = {
    .name = "secret reseal",
    .summary = "Seal all secrets with the servers' first key",
    .usage = "[OPTION...]",
    .description = "Seals (encrypts) all stored secrets with the first key in the servers'\n"
                   "--secrets-key-file. No child is restarted. The command lists the keys in\n"
                   "use, and exits with code 0 only if the cluster's state needs no other key.\n"
                   "Earlier backups still need the keys that they were sealed with.\n\n"
                   "  brood secret reseal",
    .options = {reseal_options},
    .run = run_secret_reseal,
};
