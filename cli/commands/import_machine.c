/* import_machine.c — files and programs, for the readers in import. */
#include "base/error.h"
#include "cli/commands/import.h"
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static enum file_kind kind_of(const char *path)
{
    struct stat status;
    /* What may not be looked at must fail when it is read, and not pass as absent. */
    if (stat(path, &status) != 0) return errno == EACCES ? FILE_PRESENT : FILE_MISSING;
    return S_ISDIR(status.st_mode) ? FILE_DIRECTORY : FILE_PRESENT;
}

static GString *read_file(const char *path, GError **error)
{
    bool is_input = strcmp(path, "-") == 0;
    /* Without O_NONBLOCK, opening a FIFO waits for a writer. */
    int file = is_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    ssize_t size = file < 0 || (!is_input && fcntl(file, F_SETFL, 0) != 0) ? -1 : 0;
    g_autoptr(GString) bytes = g_string_new(NULL);
    char part[16384];
    while (size >= 0 && bytes->len <= IMPORT_FILE_BYTES &&
           (size = read(file, part, sizeof part)) > 0)
        g_string_append_len(bytes, part, size);
    if (size < 0) error_set(error, ERROR_FAILED, "%s", g_strerror(errno));
    if (file >= 0 && !is_input) close(file);
    return size < 0 ? NULL : g_steal_pointer(&bytes);
}

static char **find_files(const char *directory, const char *pattern)
{
    g_autoptr(GString) quoted = g_string_new(NULL);
    for (const char *at = *pattern == '/' ? "/" : directory; *at != '\0'; at++)
        g_string_append_printf(quoted, "%s%c", strchr("*?[\\", *at) != NULL ? "\\" : "", *at);
    g_autofree char *whole = g_build_filename(quoted->str, pattern, NULL);
    glob_t found = {0};
    char **paths =
        glob(whole, 0, NULL, &found) == 0 ? g_strdupv(found.gl_pathv) : g_new0(char *, 1);
    globfree(&found);
    return paths;
}

static char *read_link(const char *path)
{
    return g_file_read_link(path, NULL);
}

char *import_output_of(const char *const *command, GError **error)
{
    g_autofree char *output = NULL, *complaint = NULL;
    int status = 0;
    if (!g_spawn_sync(NULL, (char **)command, NULL, G_SPAWN_SEARCH_PATH, NULL, NULL, &output,
                      &complaint, &status, error))
        return NULL;
    if (status == 0) return g_steal_pointer(&output);
    error_set(error, ERROR_FAILED, "%s failed: %.400s", command[0], g_strstrip(complaint));
    return NULL;
}

static GString *evaluate(const char *path, GError **error)
{
    /* The last line is the result, whatever the file prints. */
    static const char script[] =
        "const path = process.argv[1];"
        "const load = async () => /[.][cm]?js$/.test(path)"
        "  ? import(require('url').pathToFileURL(path)).then(all => all.default ?? all)"
        "  : (text => eval(/^\\s*[[{]/.test(text) ? `(${text}\\n)` : text))"
        "      (require('fs').readFileSync(path, 'utf8'));"
        "load().then(value => process.stdout.write('\\n' + JSON.stringify(value), () => "
        "process.exit()),"
        "  error => { console.error(String(error)); process.exit(1) })";
    const char *const command[] = {"node", "-e", script, path, NULL};
    g_autofree char *output = import_output_of(command, error);
    return output == NULL ? NULL : g_string_new(strrchr(output, '\n'));
}

struct import_machine import_this_machine(const char *directory, bool may_evaluate)
{
    return (struct import_machine){.kind = kind_of,
                                   .read = read_file,
                                   .find = find_files,
                                   .link = read_link,
                                   .evaluate = may_evaluate ? evaluate : NULL,
                                   .directory = directory,
                                   .host = g_get_host_name(),
                                   .environment = environ,
                                   .processors = g_get_num_processors()};
}
