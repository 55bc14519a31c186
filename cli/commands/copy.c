/* cp: copies one file into or out of a child or key. */
#include "cli/commands/saved_paths.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/standard_streams.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/client/client.h"
#include "lib/model/limits.h"
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

/* ---------------------------------------------------------------- out */

/* Sets `*mode` to the permissions that cp would give to `local`. Returns the exit code. */
static int choose_mode(struct api *api, const struct saved_path *source, const char *local,
                       unsigned *mode)
{
    g_autofree char *path = saved_path_request(api, source, true);
    if (path == NULL) return EXIT_USAGE;
    g_auto(api_response) response = {0};
    api_send(api, &(struct api_request){.method = "GET", .path = path, .wait_ms = LIMIT_FETCH_MS},
             &response);
    g_autoptr(GPtrArray) listed = page_decode(&response, &brood__saved_file__descriptor);
    if (listed == NULL) return api_fail(&response);
    const Brood__SavedFile *file = listed->len == 1 ? listed->pdata[0] : NULL;
    mode_t mask = umask(0);
    umask(mask);
    /* A tenant has chosen the mode, so it must not let other users write. */
    *mode = ((file != NULL ? file->mode & 0755 : 0) | 0600) & ~mask;
    struct stat existing;
    if (stat(local, &existing) != 0) return EXIT_DONE;
    bool is_executable = (*mode & S_IXUSR) != 0;
    *mode = (existing.st_mode & ACCESSPERMS) | (is_executable ? (existing.st_mode & 0444) >> 2 : 0);
    return EXIT_DONE;
}

static int copy_out(struct api *api, const struct saved_path *source, const char *destination)
{
    if (g_str_equal(destination, "-")) return saved_path_download(api, source, destination, 0);
    bool is_directory = g_file_test(destination, G_FILE_TEST_IS_DIR);
    if (!is_directory && g_str_has_suffix(destination, "/"))
        return command_fail(EXIT_USAGE, "the directory '%s' does not exist", destination);
    g_autofree char *name = g_path_get_basename(source->path);
    g_autofree char *local = g_build_filename(destination, is_directory ? name : NULL, NULL);
    if (strchr("./", *name) != NULL && strspn(name, "./") == strlen(name) && strlen(name) <= 2)
        return command_fail(EXIT_USAGE,
                            "name one file, as in '%s:FILE'; 'brood files get %s FILE.tar.zst' "
                            "downloads all files",
                            source->name, source->name);
    unsigned mode = 0;
    int exit_code = choose_mode(api, source, local, &mode);
    if (exit_code == EXIT_DONE) exit_code = saved_path_download(api, source, local, mode);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *outcome = g_strdup_printf("%s copied to %s", source->path, local);
    return show_action(source->name, "download", outcome);
}

/* ---------------------------------------------------------------- in */

/* A request may be sent again to another server, which a pipe would not allow. Returns a nameless
 * file with the rest of `input`, or -1 with errno. */
static int spool(int input)
{
    g_autofree char *path = g_build_filename(g_get_tmp_dir(), "brood-cp-XXXXXX", NULL);
    autoclose int file = mkostemp(path, O_CLOEXEC);
    if (file < 0 || unlink(path) != 0) return -1;
    char buffer[64 * 1024];
    for (ssize_t count; (count = read(input, buffer, sizeof buffer)) != 0;)
        if (count < 0 || !new_file_write_all(file, buffer, (size_t)count)) return -1;
    return fcntl(file, F_DUPFD_CLOEXEC, 0);
}

static int send_file(struct api *api, const char *path, const struct client_file *file,
                     struct api_response *response)
{
    static const char *const headers[] = {"Content-Type: application/octet-stream", NULL};
    /* A follower would read all of the file before it reports a refusal. */
    g_autofree char *trial = g_strconcat(path, "&dry_run", NULL);
    if (!api_send(api, &(struct api_request){.method = "PUT", .path = trial}, response))
        return api_fail(response);
    /* A repetition would replace what the process has written in the meantime. */
    const struct api_request request = {.method = "PUT",
                                        .path = path,
                                        .file = file->size > 0 ? file : NULL,
                                        .headers = headers,
                                        .once = true,
                                        .wait_ms = 2 * LIMIT_FETCH_MS};
    return api_send(api, &request, response) ? EXIT_DONE : api_fail(response);
}

static int copy_in(struct api *api, const char *source, const struct saved_path *destination)
{
    bool is_stdin = g_str_equal(source, "-");
    if (is_stdin && standard_input_was_closed())
        return command_fail(EXIT_USAGE, "cannot read standard input: it is closed");
    autoclose int opened =
        is_stdin ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : open(source, O_RDONLY | O_CLOEXEC);
    struct stat status;
    if (opened < 0 || fstat(opened, &status) != 0)
        return command_fail(EXIT_USAGE, "cannot open '%s': %s", source, g_strerror(errno));
    if (S_ISDIR(status.st_mode))
        return command_fail(EXIT_USAGE,
                            "'%s' is a directory, and cp copies one file; to replace all files, "
                            "archive it with tar and use 'brood files put %s FILE.tar'",
                            source, destination->name);
    bool is_plain = !is_stdin && S_ISREG(status.st_mode);
    bool is_executable = is_plain && (status.st_mode & S_IXUSR) != 0;
    /* The files of /proc have the size 0. */
    bool needs_spool = !is_plain || status.st_size == 0;
    autoclose int spooled = needs_spool ? spool(opened) : -1;
    if (needs_spool && (spooled < 0 || fstat(spooled, &status) != 0))
        return command_fail(EXIT_FAILED, "cannot read '%s': %s", source, g_strerror(errno));

    g_autofree char *name = is_stdin ? NULL : g_path_get_basename(source);
    const struct api_filter filters[] = {{"path", destination->path},
                                         {"file_name", name},
                                         {"executable", is_executable ? "true" : NULL},
                                         {0}};
    g_autofree char *route = api_path("/v1/children/", destination->name, "/files");
    g_autofree char *path = api_list_path(route, filters);
    const struct client_file file = {.descriptor = needs_spool ? spooled : opened,
                                     .size = (uint64_t)status.st_size};
    g_auto(api_response) response = {0};
    int exit_code = send_file(api, path, &file, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *outcome =
        g_strdup_printf("%s copied to %s", name ?: "standard input",
                        *destination->path != '\0' ? destination->path : "its directory");
    return show_outcome(destination->name, response.body, outcome);
}

/* ---------------------------------------------------------------- the command */

static int run_copy(const struct invocation *call)
{
    const char *source = call->arguments[0], *destination = call->arguments[1];
    bool goes_in = saved_path_is_local(source);
    if (goes_in && saved_path_is_local(destination))
        return command_fail(EXIT_USAGE,
                            "one of the two must be NAME:PATH, as in 'brood cp notes.txt "
                            "wiki/alice:'; 'brood files cp' copies all files of a key to another");
    if (!goes_in && !saved_path_is_local(destination))
        return command_fail(
            EXIT_USAGE,
            "one of the two must be local: use 'brood cp %s FILE && brood cp FILE %s', or "
            "begin a local name that has a colon with ./",
            source, destination);
    if (goes_in && saved_version_is_given())
        return command_fail(EXIT_USAGE,
                            "--version and --at apply only to a file that is copied out");
    saved_path_autoclear struct saved_path saved = {0};
    int exit_code = saved_path_parse(call->api, goes_in ? destination : source, &saved);
    if (exit_code != EXIT_DONE) return exit_code;
    return goes_in ? copy_in(call->api, source, &saved) : copy_out(call->api, &saved, destination);
}

const struct command copy_command = {
    .name = "cp",
    .summary = "Copy one file into or out of a child or key",
    .usage = "LOCAL NAME:[PATH] | NAME:PATH LOCAL [OPTION...]",
    .description =
        "PATH is relative to the child's BROOD_DATA_DIR. If the destination is a directory,\n"
        "the file keeps its name. LOCAL may be - for standard input or output. The\n"
        "destination is replaced only once the copy is complete.\n\n"
        "  brood cp notes.txt wiki/alice:\n"
        "  brood cp wiki/alice:notes.txt .\n"
        "  brood cp wiki/alice:notes.txt - --at 2h\n\n"
        "Copying in wakes a sleeping key, restarts nothing, and ends once the file is saved.\n"
        "Copying out wakes no key; a running child saves first.",
    .arguments = {2, 2},
    .options = {saved_version_options},
    .run = run_copy,
};
