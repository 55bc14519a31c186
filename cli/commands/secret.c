/* secret: list, set and remove the secrets of services and children; make a sealing key, and
 * re-seal all secrets with it. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/rollout_request.h"
#include "cli/secret_input.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static void cell_key(struct table *table, const cJSON *member)
{
    table_add(table, member->string);
}

static const struct column secret_columns[] = {
    {"VARIABLE", NULL, cell_key},
    {"SET AT", "set_at", cell_text},
    {"SEALED WITH", "sealed_with", cell_text},
    {0},
};

static int run_secret(const struct invocation *call)
{
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    g_auto(api_response) response = {0};
    int exit_code = resource_resolve(call->api, &resource);
    if (exit_code == EXIT_DONE && resource_workload(&resource) == NULL) /* it may be a replica */
        exit_code = resource_get(call->api, &resource, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    const cJSON *found = response.json != NULL ? response.json : resource_workload(&resource);
    const cJSON *secrets = json_member_at(found, "spec.secrets");
    g_autofree char *text = cJSON_PrintUnformatted(secrets);
    if (global_options.output == OUTPUT_JSON) show_json_text(text != NULL ? text : "{}");
    else if (global_options.output != OUTPUT_NAME)
        show_table(columns_table(secret_columns, secrets));
    else
        JSON_EACH (secret, secrets)
            puts(secret->string);
    return EXIT_DONE;
}

const struct command secret_command = {
    .name = "secret ls",
    .summary = "List secrets, without their values",
    .usage = "NAME",
    .description = "Lists the secrets of a service or child, and when they were set. Their\n"
                   "values are never shown. See also 'brood secret set', 'secret rm' and 'secret\n"
                   "key'.",
    .arguments = {1, 1},
    .run = run_secret,
};

/* `value` NULL removes it. */
static int change(struct api *api, const char *name, const char *variable, const char *value)
{
    resource_autoclear struct resource resource = {.name = name};
    int exit_code = resource_resolve(api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    const cJSON *workload = resource_workload(&resource);
    if (value == NULL && workload != NULL &&
        json_member(json_member_at(workload, "spec.secrets"), variable) == NULL)
        return command_fail(EXIT_NOT_FOUND, "'%s' has no secret '%s'", name, variable);
    g_autoptr(cJSON) body = NULL;
    exit_code = rollout_body_new(&body);
    json_put(cJSON_AddObjectToObject(body, "secrets"), variable,
             value != NULL ? cJSON_CreateString(value) : cJSON_CreateNull());
    return exit_code == EXIT_DONE ? rollout_change(api, &resource, "PATCH", "", body) : exit_code;
}

static int run_secret_set(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    if (strchr(call->arguments[1], '=') != NULL)
        return command_fail(EXIT_USAGE,
                            "the value must be passed on standard input, not after '='");
    g_autofree char *value =
        isatty(STDIN_FILENO) ? g_strdup(getpass("Value: ")) : secret_read_file("-", &error);
    if (value == NULL || *value == '\0')
        return command_fail(EXIT_USAGE, "%s",
                            error != NULL ? error->message : "the value must not be empty");
    return change(call->api, call->arguments[0], call->arguments[1], value);
}

const struct command secret_set_command = {
    .name = "secret set",
    .summary = "Set a secret from standard input",
    .usage = "NAME VARIABLE [OPTION...]",
    .description = "Sets a secret from standard input. On a terminal, the command prompts for the\n"
                   "value and hides what you type. If the value is new, the command rolls out a\n"
                   "new revision and waits for the rollout to finish. A job is not started; it\n"
                   "uses the value in its next run.\n\n"
                   "  brood secret set web DB_PASSWORD <password.txt",
    .arguments = {2, 2},
    .options = {rollout_wait_options},
    .run = run_secret_set,
};

static int run_secret_remove(const struct invocation *call)
{
    return change(call->api, call->arguments[0], call->arguments[1], NULL);
}

const struct command secret_remove_command = {
    .name = "secret rm",
    .summary = "Remove a secret",
    .usage = "NAME VARIABLE [OPTION...]",
    .description =
        "Removes a secret. The new revision is rolled out as with 'brood secret set'.\n\n"
        "  brood secret rm web DB_PASSWORD",
    .arguments = {2, 2},
    .options = {rollout_wait_options},
    .run = run_secret_remove,
};

static int run_secret_key(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    const char *path = call->arguments[0];
    g_autoptr(GError) error = NULL;
    g_autofree char *text = secret_generate_key(&error);
    if (text == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    /* Never overwrite a key: all secrets sealed with it would be lost. */
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || !new_file_write_all(fd, text, strlen(text)) || fsync(fd) != 0)
        exit_code = command_fail(EXIT_FAILED, "cannot create '%s': %s", path, g_strerror(errno));
    if (fd < 0) return exit_code;
    close(fd);
    if (exit_code != EXIT_DONE) unlink(path); /* a partial key would make the retry fail */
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

static struct {
    bool dry_run;
} options;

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
    .description =
        "Seals (encrypts) all stored secrets with the first key in the servers'\n"
        "--secrets-key-file. This includes the secrets in earlier versions of specs and\n"
        "in deployment records. No child is restarted. The command lists the keys in\n"
        "use, and exits with code 0 only if the cluster's state needs no other key.\n"
        "Earlier backups still need the keys that they were sealed with.\n\n"
        "  brood secret reseal",
    .options = {reseal_options},
    .run = run_secret_reseal,
};
