/* push, blobs, blobs rm: files that the servers keep for the nodes. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "client/client.h"
#include "client/summed_file.h"
#include "model/limits.h"
#include <fcntl.h>
#include <stdio.h>

static gboolean majority;

static const GOptionEntry push_options[] = {
    {"majority", 0, 0, G_OPTION_ARG_NONE, &majority,
     "Succeed once most servers have it; the others copy it when they are back", NULL},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

/* Without the bytes first: the cluster may have them. */
static int push(struct api *api, const char *name, struct summed_file *file)
{
    static const char *const headers[] = {"Content-Type: application/octet-stream", NULL};
    g_autofree char *path =
        api_path("/v1/blobs/", summed_file_sum(file), majority ? "?majority" : "");
    struct question question = {.method = "PUT", .path = path, .headers = headers};
    reply_autoclear struct reply reply = {0};
    bool was_there = api_ask(api, &question, &reply);
    if (reply.exit_code == EXIT_NOT_FOUND) {
        question.file = &(struct client_file){summed_file_descriptor(file), summed_file_size(file)};
        question.wait_ms = 2 * LIMIT_FETCH_MS; /* to one server, and from there to the others */
        api_ask(api, &question, &reply);
    }
    if (reply.exit_code != EXIT_DONE) return reply_fail(&reply);
    fprintf(stderr, "%s: %s\n", name, was_there ? "the cluster has it already" : "pushed");
    puts(global_options.output == OUTPUT_JSON ? reply.body : summed_file_sum(file));
    return EXIT_DONE;
}

int push_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "FILE [OPTION...]",
        .summary = "Stores a program or an archive on all servers, and prints its SHA-256. A spec\n"
                   "names it by that: \"artifacts\": [{\"blob\": SUM, \"unpack\": true}].\n\n"
                   "  build=$(brood push web.tar.gz)\n"
                   "  brood apply -f web.yaml --var build=$build --wait",
        .options = push_options,
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    const char *name = line.arguments[0];
    if (g_file_test(name, G_FILE_TEST_EXISTS) && !g_file_test(name, G_FILE_TEST_IS_REGULAR))
        return command_fail(EXIT_USAGE, "'%s' is not a regular file; pack a folder with tar", name);
    g_autoptr(GError) error = NULL;
    struct summed_file *file = summed_file_open(name, O_RDONLY, &error);
    if (file == NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    exit_code = summed_file_size(file) > 0 ? push(api, name, file)
                                           : command_fail(EXIT_USAGE, "'%s' is empty", name);
    summed_file_close(file);
    return exit_code;
}

static void print_blobs(const cJSON *items)
{
    static const char *const headings[] = {"SHA256", "BYTES", "USED", "PUSHED", NULL};
    struct table *table = table_new(headings);
    const cJSON *blob = NULL;
    cJSON_ArrayForEach(blob, items)
    {
        table_add(table, json_text(blob, "sha256"));
        table_add_format(table, "%.0f", json_number(blob, "size_bytes"));
        table_add(table, json_true(blob, "used") ? "yes" : "no");
        table_add(table, json_text(blob, "pushed_at"));
    }
    show_table(table);
}

int blobs_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...]",
        .summary =
            "Lists the files that were pushed. One is used while a generation names it that\n"
            "runs or may be returned to. The others go after a day (--blob-grace)."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return show_list("/v1/blobs", "items", print_blobs);
}

int blobs_remove_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "SHA256... [OPTION...]",
                                .summary = "Removes pushed files that are not used.",
                                .arguments_min = 1,
                                .arguments_max = -1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    for (int i = 0; api != NULL && i < line.count; i++) {
        g_autofree char *path = api_path("/v1/blobs/", line.arguments[i], "");
        reply_autoclear struct reply reply = {0};
        if (!api_ask(api, &(struct question){.method = "DELETE", .path = path}, &reply))
            exit_code = reply_fail(&reply);
    }
    return exit_code;
}
