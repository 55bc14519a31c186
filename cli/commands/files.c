/* files: the versions of a child's or key's saved files. */
#include "cli/command.h"
#include "cli/commands/saved_paths.h"
#include "cli/commands/workers.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/resource.h"
#include "cli/wait/wait.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/client/client.h"
#include "lib/model/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct {
    char *version;
    char **parameters;
    bool replace, abandon_data;
} options;

static const struct cli_option version_options[] = {
    {"version", 0, OPTION_TEXT(&options.version, "NUMBER"),
     "Use this version instead of the present data"},
    {0},
};

static const struct cli_option write_options[] = {
    {"abandon-data", 0, OPTION_FLAG(&options.abandon_data),
     "Proceed even if the child's latest changes cannot be saved first"},
    {"wait", 'w', OPTION_FLAG(&wait_options.wait), "Wait until the child runs again (default)"},
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Do not wait for the child"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait (default: 30s, plus the child's stop and startup time)"},
    {0},
};

static const struct cli_option target_options[] = {
    {"replace", 0, OPTION_FLAG(&options.replace),
     "Proceed even if the child already has files or a stored state"},
    {"param", 0, OPTION_TEXTS(&options.parameters, "NAME=VALUE"),
     "Set a parameter of a new key (repeatable)"},
    {0},
};

/* ---------------------------------------------------------------- listing */

/* Why the version matters, for g_free. */
static char *describe_version(const Brood__Version *version)
{
    g_autoptr(GPtrArray) notes = g_ptr_array_new_with_free_func(g_free);
    for (size_t i = 0; i < version->n_checkpoint_of; i++)
        g_ptr_array_add(notes,
                        g_strdup_printf("before release %" PRIu64, version->checkpoint_of[i]));
    if (version->has_replaced_by)
        g_ptr_array_add(notes, g_strdup_printf("replaced by %" PRIu64, version->replaced_by));
    if (version->lost) g_ptr_array_add(notes, g_strdup("LOST"));
    g_ptr_array_add(notes, NULL);
    return g_strjoinv(", ", (char **)notes->pdata);
}

static void add_version_row(struct table *table, const void *item)
{
    const Brood__Version *version = item;
    g_autofree char *size = usage_bytes_text(true, version->size_bytes);
    g_autofree char *state = usage_bytes_text(version->state_bytes != 0, version->state_bytes);
    g_autofree char *note = describe_version(version);
    cell_number(table, version->number);
    table_add(table, time_text(version->saved_at).text);
    cell_age(table, version->saved_at);
    table_add(table, size);
    table_add(table, state);
    table_add(table, ENUM_TEXT(version, origin));
    cell_number(table, version->release);
    table_add(table, version->has_expires_at ? time_text(version->expires_at).text : NULL);
    table_add(table, note[0] != '\0' ? note : NULL);
}

static const struct columns version_columns = {
    .type = &brood__version__descriptor,
    .headings = {"VERSION", "SAVED", "AGE", "FILES", "STATE", "ORIGIN", "RELEASE", "EXPIRES",
                 "NOTE"},
    .add_row = add_version_row,
};

static void add_file_row(struct table *table, const void *item)
{
    const Brood__SavedFile *file = item;
    g_autofree char *mode = g_strdup_printf("%03o", file->mode);
    g_autofree char *size =
        usage_bytes_text(file->kind == BROOD__SAVED_FILE__KIND__FILE, file->size_bytes);
    g_autofree char *name =
        g_strconcat(file->name, file->kind == BROOD__SAVED_FILE__KIND__DIRECTORY ? "/" : "",
                    file->target != NULL ? " -> " : NULL, file->target, NULL);
    table_add(table, name);
    table_add(table, size);
    table_add(table, time_text(file->modified_at).text);
    table_add(table, mode);
}

static const struct columns file_columns = {
    .type = &brood__saved_file__descriptor,
    .headings = {"NAME", "SIZE", "MODIFIED", "MODE"},
    .add_row = add_file_row,
};

static int list_files(struct api *api, const char *text)
{
    saved_path_autoclear struct saved_path saved = {0};
    int exit_code = saved_path_parse(api, text, &saved);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path = saved_path_request(api, &saved, true);
    if (path == NULL) return EXIT_USAGE;
    return show_list(api, &(struct listing){.path = path, .columns = &file_columns});
}

static int run_list(const struct invocation *call)
{
    const char *name = call->arguments[0];
    if (!saved_path_is_local(name) && !saved_path_has_owner(call->api, name))
        return list_files(call->api, name);
    if (saved_version_is_given()) {
        g_autofree char *top = g_strconcat(name, ":./", NULL);
        return list_files(call->api, top);
    }
    int exit_code = resource_strip_kind(call->api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    g_auto(api_response) response = {0};
    message_autofree Brood__Child *child =
        api_fetch(call->api, "/v1/children/{}?removed", name, &brood__child__descriptor, &response);
    if (child == NULL) return api_fail(&response);
    const Brood__SavedFiles *files = child->files;
    if (files == NULL)
        return command_fail(
            EXIT_CONFLICT,
            "'%s' has no stored state, and its files are not saved: set 'files: saved' in its spec",
            name);
    if (global_options.output == OUTPUT_JSON) {
        show_json(cJSON_GetObjectItem(response.json, "files"));
    } else if (global_options.output == OUTPUT_NAME) {
        EACH_REPEATED (const Brood__Version, version, files, versions)
            printf("%" PRIu64 "\n", version->number);
    } else {
        show_rows(&version_columns, files->versions, files->n_versions);
        if (files->error != NULL) show_field("save error", "%s", files->error);
    }
    return EXIT_DONE;
}

const struct command files_list_command = {
    .name = "files ls",
    .summary = "List the versions of a child's or key's data, or the files in one",
    .usage = "NAME[:[DIRECTORY]] [OPTION...]",
    .description = "Lists the versions, newest first. The notes say which one a release began\n"
                   "with, which one a restore has replaced, and which ones the store has lost.\n"
                   "With a colon, --version or --at, it lists files instead. No key is woken.\n\n"
                   "  brood files ls wiki/alice\n"
                   "  brood files ls wiki/alice:\n"
                   "  brood files ls wiki/alice:pages --at 2h",
    .arguments = {1, 1},
    .options = {saved_version_options},
    .run = run_list,
};

/* ---------------------------------------------------------------- downloading */

/* Whether the file has content that an earlier download cannot have left. */
static bool has_other_content(const char *path)
{
    static const uint8_t zstd_magic[] = {0x28, 0xb5, 0x2f, 0xfd};
    uint8_t start[sizeof zstd_magic] = {0};
    if (!g_file_test(path, G_FILE_TEST_IS_REGULAR)) return false;
    autoclose int file = open(path, O_RDONLY | O_CLOEXEC);
    return read(file, start, sizeof start) != 0 && memcmp(start, zstd_magic, sizeof start) != 0;
}

static int run_get(const struct invocation *call)
{
    const char *name = call->arguments[0], *path = call->arguments[1];
    bool to_stdout = g_str_equal(path, "-");
    if (to_stdout && isatty(STDOUT_FILENO))
        return command_fail(EXIT_USAGE, "an archive cannot be written to a terminal");
    if (!saved_path_is_local(name) && !saved_path_has_owner(call->api, name))
        return command_fail(EXIT_NOT_FOUND,
                            "'%s' not found; to copy one file, use 'brood cp %s %s'", name, name,
                            path);
    if (!to_stdout && has_other_content(path))
        return command_fail(
            EXIT_USAGE,
            "'%s' exists, and would be replaced by an archive of all files; to copy "
            "one file, use 'brood cp %s:FILE %s'",
            path, name, path);
    int exit_code = resource_strip_kind(call->api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    exit_code = saved_path_download(call->api, &(struct saved_path){.name = (char *)name}, path, 0);
    if (exit_code != EXIT_DONE || to_stdout) return exit_code;
    if (output_is_for_people() && !g_str_has_suffix(path, "zst"))
        fprintf(stderr, "note: '%s' is a tar.zst archive of all files; 'brood cp' copies one\n",
                path);
    return show_action(name, "download", "files downloaded");
}

const struct command files_get_command = {
    .name = "files get",
    .summary = "Download the files and stored state of a child or key",
    .usage = "NAME FILE [OPTION...]",
    .description =
        "Writes the files to FILE as a tar archive, compressed with zstd. A running\n"
        "child saves first, so the archive has its latest writes. FILE is replaced only\n"
        "once the archive is complete, and only if it is such an archive. If FILE is -,\n"
        "it goes to standard output. 'brood cp' copies a single file.\n"
        "The stored state and the alarm are the entry .brood-state.json.\n\n"
        "  brood files get wiki/alice alice.tar.zst\n"
        "  brood files get wiki/alice - --version 12 | tar -t --zstd",
    .arguments = {2, 2},
    .options = {saved_version_options},
    .run = run_get,
};

/* ---------------------------------------------------------------- replacing */

/* What becomes the newest version: `file`, or else a version of `child`. */
struct source {
    const struct client_file *file;
    const char *child, *version;
};

/* For g_free; NULL after an error message. */
static char *replacement_path(const char *name, const struct source *source)
{
    g_autofree char *parameters = NULL;
    if (options.parameters != NULL) {
        g_autoptr(cJSON) values =
            workers_read_parameters((const char *[]){name, NULL}, options.parameters);
        if (values == NULL) return NULL;
        parameters = cJSON_PrintUnformatted(values);
    }
    const struct api_filter filters[] = {{"from", source->child},
                                         {"version", source->version},
                                         {"parameters", parameters},
                                         {"replace", options.replace ? "true" : NULL},
                                         {"abandon_data", options.abandon_data ? "true" : NULL},
                                         {0}};
    g_autofree char *route = api_path("/v1/children/", name, "/files");
    return api_list_path(route, filters);
}

static bool send_replacement(struct api *api, const char *path, const struct client_file *file,
                             struct api_response *response)
{
    static const char *const headers[] = {"Content-Type: application/octet-stream", NULL};
    if (file != NULL) { /* a follower would read all of the archive before it reports a refusal */
        g_autofree char *trial = g_strconcat(path, strchr(path, '?') ? "&" : "?", "dry_run", NULL);
        if (!api_send(api, &(struct api_request){.method = "PUT", .path = trial}, response))
            return false;
    }
    /* A repetition would replace what the new process has written in the meantime. */
    const struct api_request request = {.method = "PUT",
                                        .path = path,
                                        .file = file,
                                        .headers = file != NULL ? headers : NULL,
                                        .once = true,
                                        .wait_ms = 2 * LIMIT_FETCH_MS};
    return api_send(api, &request, response);
}

static int replace(struct api *api, const char *name, const struct source *source)
{
    int exit_code = resource_strip_kind(api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path = replacement_path(name, source);
    if (path == NULL) return EXIT_USAGE;
    g_auto(api_response) response = {0};
    send_replacement(api, path, source->file, &response);
    message_autofree Brood__Child *child = api_decode(&response, &brood__child__descriptor);
    if (child == NULL) return api_fail(&response);
    if (output_is_for_people() && child->files != NULL && child->files->n_versions > 0)
        printf("%s: files stored as version %" PRIu64 "\n", name,
               child->files->versions[0]->number);
    if (output_is_for_people() && child->files != NULL && child->files->n_versions > 1)
        printf("To undo this: brood files restore %s --undo %" PRIu64 "\n", name, response.index);
    if (!wait_options.no_wait && g_strcmp0(child->desired, "stopped") != 0) {
        fflush(stdout);
        api_learn_servers(api);
        exit_code =
            wait_await(api, &(struct wait){.goal = GOAL_RUNNING,
                                           .name = name,
                                           .since = response.index,
                                           .deadline_ms = wait_deadline(wait_options.timeout_ms)});
        if (!exit_code_is_reached(exit_code)) return exit_code;
        g_autofree char *child_path = api_path("/v1/children/", name, "");
        wait_refresh(api, child_path, &response);
    }
    if (!output_is_for_people()) show_outcome(name, response.body, "");
    return exit_code;
}

#define REPLACE_HELP                                                                               \
    "What is replaced remains as an earlier version. A running child saves its files\n"            \
    "first, and is then restarted."

static int run_put(const struct invocation *call)
{
    const char *name = call->arguments[0], *path = call->arguments[1];
    if (g_str_equal(path, "-"))
        return command_fail(
            EXIT_USAGE,
            "the archive must be a file; 'brood files cp' copies between keys without one");
    autoclose int descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (descriptor < 0)
        return command_fail(EXIT_USAGE, "cannot open '%s': %s", path, g_strerror(errno));
    struct stat status;
    if (fstat(descriptor, &status) != 0 || !S_ISREG(status.st_mode))
        return command_fail(
            EXIT_USAGE, "'%s' is not a regular file; to upload a directory, archive it with tar",
            path);
    if (status.st_size == 0) return command_fail(EXIT_USAGE, "'%s' is empty", path);
    const struct client_file file = {.descriptor = descriptor, .size = (uint64_t)status.st_size};
    int exit_code = replace(call->api, name, &(struct source){.file = &file});
    if (exit_code != EXIT_DONE && !saved_path_is_local(name))
        fprintf(stderr, "To copy one file, use 'brood cp %s %s'.\n", path, name);
    return exit_code;
}

const struct command files_put_command = {
    .name = "files put",
    .summary = "Give a child or key the files and stored state of an archive",
    .usage = "NAME FILE [OPTION...]",
    .description =
        "Makes the contents of a tar archive the newest version. It may be compressed\n"
        "with gzip, xz or zstd. A key that does not exist is created asleep.\n"
        "The entry .brood-state.json becomes the stored state and the alarm. An archive\n"
        "without it leaves the child with neither.\n\n"
        "  tar -czf site.tar.gz -C site .\n"
        "  brood files put wiki/bob site.tar.gz\n\n" REPLACE_HELP,
    .arguments = {2, 2},
    .options = {target_options, write_options},
    .run = run_put,
};

/* A thousand keys usually have the same cause. */
#define REFUSALS_SHOWN 20

struct copy_totals {
    uint64_t copied, refused;
    bool source_runs;
    int exit_code;
};

static void count_batch(struct copy_totals *totals, const Brood__KeysCopied *batch)
{
    totals->copied += batch->copied;
    totals->source_runs |= batch->source_runs;
    EACH_REPEATED (const Brood__KeysCopied__Refusal, refusal, batch, refused) {
        totals->exit_code =
            exit_code_worse(totals->exit_code, exit_code_of_problem(refusal->code, 0));
        if (totals->refused++ >= REFUSALS_SHOWN) continue;
        g_autofree char *line = g_strconcat(refusal->key, ": ", refusal->detail, NULL);
        g_autofree char *safe = text_for_terminal(line);
        fprintf(stderr, "%s\n", safe);
    }
}

static int copy_keys(struct api *api, const char *name, const struct source *source)
{
    g_autofree char *first = replacement_path(name, source), *cursor = NULL;
    if (first == NULL) return EXIT_USAGE;
    struct copy_totals totals = {0};
    do {
        g_autofree char *path = cursor != NULL ? api_path("&cursor=", cursor, "") : g_strdup("");
        g_autofree char *whole = g_strconcat(first, path, NULL);
        g_auto(api_response) response = {0};
        send_replacement(api, whole, NULL, &response);
        message_autofree Brood__KeysCopied *batch =
            api_decode(&response, &brood__keys_copied__descriptor);
        if (batch == NULL && cursor != NULL)
            fprintf(
                stderr,
                "the copy has stopped after the key '%s'; repeat the command to copy the rest\n",
                cursor);
        if (batch == NULL) return api_fail(&response);
        count_batch(&totals, batch);
        if (global_options.output == OUTPUT_JSON) show_json(response.json);
        g_free(cursor);
        cursor = g_strdup(batch->next_cursor);
        if (cursor != NULL && output_is_for_people() && isatty(STDERR_FILENO))
            fprintf(stderr, "%" PRIu64 " keys copied so far\n", totals.copied);
    } while (cursor != NULL);
    if (output_is_for_people())
        printf("%s: %" PRIu64 " %s copied from %s\n", name, totals.copied,
               totals.copied == 1 ? "key" : "keys", source->child);
    if (totals.source_runs)
        fprintf(stderr, "warning: '%s' is not stopped, so its keys may have changed since\n",
                source->child);
    if (totals.refused == 0) return EXIT_DONE;
    return command_fail(totals.exit_code, "%" PRIu64 " %s not copied", totals.refused,
                        totals.refused == 1 ? "key was" : "keys were");
}

/* No name begins like a path, but a key may contain a colon. */
static bool means_one_file(struct api *api, const char *source, const char *target)
{
    if (strchr("./-", *source) != NULL || strchr("./-", *target) != NULL) return true;
    bool has_colon = strchr(source, ':') != NULL || strchr(target, ':') != NULL;
    return has_colon && !saved_path_has_owner(api, source);
}

static int run_copy(const struct invocation *call)
{
    if (means_one_file(call->api, call->arguments[0], call->arguments[1]))
        return command_fail(EXIT_USAGE,
                            "'%s' and '%s' are not two children or keys; to copy one file, use "
                            "'brood cp %s %s'",
                            call->arguments[0], call->arguments[1], call->arguments[0],
                            call->arguments[1]);
    struct source source = {.child = call->arguments[0], .version = options.version};
    resource_autoclear struct resource target = {.name = call->arguments[1]};
    int exit_code = resource_strip_kind(call->api, &source.child);
    if (exit_code == EXIT_DONE) exit_code = resource_resolve(call->api, &target);
    if (exit_code != EXIT_DONE) return exit_code;
    if (target.service != NULL && target.service->on_demand)
        return copy_keys(call->api, target.name, &source);
    return replace(call->api, call->arguments[1], &source);
}

const struct command files_copy_command = {
    .name = "files cp",
    .summary = "Copy the files and stored state of a child or key to another",
    .usage = "SOURCE NAME [OPTION...]",
    .description =
        "Makes the files, the stored state and the alarm of SOURCE the newest version of\n"
        "NAME. A key that does not exist is created asleep. It also gets the parameters\n"
        "of SOURCE that its service has.\n\n"
        "  brood files cp wiki/alice wiki/alice-draft\n\n"
        "With two on-demand services, copies all keys, and wakes none. SOURCE may have\n"
        "been removed, so this is how a service is renamed:\n\n"
        "  brood files cp wiki handbook\n\n" REPLACE_HELP,
    .arguments = {2, 2},
    .options = {version_options, target_options, write_options},
    .run = run_copy,
};
