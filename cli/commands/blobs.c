/* artifact: files that the servers keep for the nodes. */
#include "cli/command.h"
#include "cli/manifest/local_blobs.h"
#include "cli/output/show.h"
#include "lib/client/summed_file.h"
#include <fcntl.h>
#include <stdio.h>

static int push(struct api *api, const char *name, struct summed_file *file)
{
    g_auto(api_response) response = {0};
    bool was_stored = false;
    int exit_code = local_blob_push_file(api, summed_file_sum(file), name,
                                         summed_file_descriptor(file), &response, &was_stored);
    if (exit_code != EXIT_DONE) return exit_code;
    if (was_stored) fprintf(stderr, "%s: already stored in the cluster\n", name);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else puts(summed_file_sum(file));
    return EXIT_DONE;
}

static int run_push(const struct invocation *call)
{
    const char *name = call->arguments[0];
    if (g_file_test(name, G_FILE_TEST_EXISTS) && !g_file_test(name, G_FILE_TEST_IS_REGULAR))
        return command_fail(EXIT_USAGE,
                            "'%s' is not a regular file; to deploy a directory, write 'source: "
                            "DIRECTORY' in the manifest",
                            name);
    g_autoptr(GError) error = NULL;
    struct summed_file *file = summed_file_open(name, O_RDONLY, &error);
    if (file == NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    int exit_code;
    if (summed_file_size(file) > 0) exit_code = push(call->api, name, file);
    else exit_code = command_fail(EXIT_USAGE, "'%s' is empty", name);
    summed_file_close(file);
    return exit_code;
}

const struct command push_command = {
    .name = "artifact push",
    .summary = "Store a program or an archive in the cluster",
    .usage = "FILE",
    .description = "Stores a program or an archive in the cluster, and prints its SHA-256. A\n"
                   "spec refers to the file by this checksum: \"artifacts\": [{\"blob\": SUM,\n"
                   "\"unpack\": true}].\n\n"
                   "  build=$(brood artifact push web.tar.gz)\n"
                   "  brood apply -f web.yaml --var build=$build --wait",
    .arguments = {1, 1},
    .run = run_push,
};

static void add_blob_row(struct table *table, const void *item)
{
    const Brood__Blob *blob = item;
    table_add(table, blob->sha256);
    cell_number(table, blob->size_bytes);
    cell_yes_no(table, blob->used);
    table_add(table, time_text(blob->pushed_at).text);
}

static const struct columns blob_columns = {
    .type = &brood__blob__descriptor,
    .headings = {"SHA256", "BYTES", "USED", "PUSHED"},
    .add_row = add_blob_row,
};

static int run_blobs(const struct invocation *call)
{
    return show_list(call->api, &(struct listing){.path = "/v1/blobs", .columns = &blob_columns});
}

const struct command blobs_command = {
    .name = "artifact ls",
    .summary = "List the files that were pushed",
    .usage = "[OPTION...]",
    .description = "Lists the files that were pushed. A file is in use while a running child's\n"
                   "spec, or a spec that is kept for rollback, refers to it. Unused files are\n"
                   "deleted after a day (see --blob-grace of 'brood server').",
    .run = run_blobs,
};

static int run_blobs_remove(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    for (int i = 0; i < call->count; i++) {
        g_auto(api_response) response = {0};
        if (!api_call(call->api, "DELETE", "/v1/blobs/{}", call->arguments[i], NULL, &response))
            exit_code = api_fail(&response);
        else if (!output_is_for_people()) show_action(call->arguments[i], "delete", "removed");
    }
    return exit_code;
}

const struct command blobs_remove_command = {
    .name = "artifact rm",
    .summary = "Remove pushed files that no spec refers to",
    .usage = "SHA256... [OPTION...]",
    .description = "Removes pushed files that are not in use.",
    .arguments = {1, UNLIMITED},
    .run = run_blobs_remove,
};

const struct command blobs_show_command = {
    .name = "artifact show",
    .summary = "Show a pushed file",
    .usage = "SHA256 [OPTION...]",
    .description = "Shows the size of a pushed file, and whether it is in use.",
    .arguments = {1, 1},
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/blobs/{}", .columns = &blob_columns},
};
