#include "cli/commands/saved_paths.h"
#include "cli/download_file.h"
#include "cli/resource.h"
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

static struct {
    char *version, *time;
} options;

const struct cli_option saved_version_options[] = {
    {"version", 0, OPTION_TEXT(&options.version, "NUMBER"),
     "Use this version instead of the present data"},
    {"at", 0, OPTION_TEXT(&options.time, "TIME"),
     "Use the version of a time such as 2026-01-31T12:00:00Z, or of a duration such as 2h ago"},
    {0},
};

bool saved_version_is_given(void)
{
    return options.version != NULL || options.time != NULL;
}

/* ---------------------------------------------------------------- parsing */

bool saved_path_is_local(const char *text)
{
    return strchr(text, ':') == NULL || strchr("./:", *text) != NULL;
}

bool saved_path_has_owner(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    return api_read(api, "/v1/children/{}?removed", name, &response);
}

void saved_path_clear(struct saved_path *saved)
{
    g_clear_pointer(&saved->name, g_free);
}

/* The colon that ends the name, or NULL after an error message. */
static const char *find_separator(struct api *api, const char *text)
{
    const char *first = strchr(text, ':'), *found = NULL;
    if (first == strrchr(text, ':')) return first;
    if (strstr(text, ":./") != NULL) return g_strrstr(text, ":./");
    for (const char *colon = first; colon != NULL; colon = strchr(colon + 1, ':')) {
        g_autofree char *name = g_strndup(text, (size_t)(colon - text));
        if (!saved_path_has_owner(api, name)) continue;
        if (found != NULL) {
            command_fail(EXIT_USAGE, "both '%.*s' and '%s' exist; write NAME:./PATH to choose one",
                         (int)(found - text), text, name);
            return NULL;
        }
        found = colon;
    }
    return found ?: first;
}

int saved_path_parse(struct api *api, const char *text, struct saved_path *saved)
{
    const char *colon = find_separator(api, text);
    if (colon == NULL) return EXIT_USAGE;
    g_autofree char *written = g_strndup(text, (size_t)(colon - text));
    const char *name = written;
    int exit_code = resource_strip_kind(api, &name);
    *saved = (struct saved_path){.name = g_strdup(name), .path = colon + 1};
    return exit_code;
}

/* ---------------------------------------------------------------- reading */

char *saved_path_request(struct api *api, const struct saved_path *saved, bool lists)
{
    static char *time; /* once, so that all requests of a command mean the same version */
    if (options.time != NULL && time == NULL) {
        api_learn_servers(api); /* the response provides the server's time */
        time = command_read_time("--at", options.time);
        if (time == NULL) return NULL;
    }
    const struct api_filter filters[] = {{"path", saved->path},
                                         {"list", lists ? "true" : NULL},
                                         {"version", options.version},
                                         {"at", time},
                                         {0}};
    g_autofree char *route = api_path("/v1/children/", saved->name, "/files");
    return api_list_path(route, filters);
}

struct download {
    struct new_file *file; /* NULL: standard output */
    GError *error;         /* the first one */
};

static void on_bytes(const char *bytes, size_t size, void *data)
{
    struct download *download = data;
    if (download->file == NULL) fwrite(bytes, 1, size, stdout); /* it is checked at the exit */
    else if (download->error == NULL) new_file_write(download->file, bytes, size, &download->error);
}

static int receive(struct api *api, const struct saved_path *saved, struct download *download)
{
    g_autofree char *path = saved_path_request(api, saved, false);
    if (path == NULL) return EXIT_USAGE;
    /* A server is silent while the child saves, so its silence is no reason to ask another. */
    const struct api_request request = {.method = "GET", .path = path, .once = true};
    g_auto(api_response) response = {0};
    api_stream(api, &request, on_bytes, download, &response);
    if (response.exit_code == EXIT_DONE) return EXIT_DONE;
    if (!response.begun) return api_fail(&response);
    return command_fail(EXIT_FAILED, "the %s is incomplete: %s",
                        saved->path != NULL ? "file" : "archive", response.error);
}

int saved_path_download(struct api *api, const struct saved_path *saved, const char *local,
                        unsigned mode)
{
    struct download download = {0};
    if (g_str_equal(local, "-")) return receive(api, saved, &download);
    int exit_code;
    download.file = download_file_open(local, &exit_code);
    if (download.file == NULL) return exit_code;
    const struct stat access = {.st_uid = (uid_t)-1, .st_gid = (gid_t)-1, .st_mode = mode};
    if (mode != 0) new_file_set_access(download.file, &access, &download.error);
    exit_code = receive(api, saved, &download);
    if (exit_code == EXIT_DONE && download.error == NULL)
        new_file_keep(g_steal_pointer(&download.file), &download.error);
    new_file_drop(download.file);
    g_autoptr(GError) error = download.error;
    if (exit_code != EXIT_DONE || error == NULL) return exit_code;
    return command_fail(EXIT_FAILED, "cannot save '%s': %s", local, error->message);
}
