#include "cli/download_file.h"
#include "cli/command.h"
#include <signal.h>
#include <unistd.h>

static char *unfinished; /* the partial file, which on_end_signal() removes */

static void on_end_signal(int signal)
{
    unlink(unfinished);
    raise(signal); /* terminates the process, because of SA_RESETHAND */
}

static bool check_replaceable(const char *path)
{
    bool is_special =
        g_file_test(path, G_FILE_TEST_EXISTS) && !g_file_test(path, G_FILE_TEST_IS_REGULAR);
    if (is_special || g_str_equal(path, "-"))
        return command_reject(EXIT_USAGE, "'%s' is not a regular file", path);
    if (g_file_test(path, G_FILE_TEST_IS_SYMLINK)) /* such as a redirected /dev/stdout */
        return command_reject(EXIT_USAGE, "'%s' is a symbolic link, not a regular file", path);
    return true;
}

struct new_file *download_file_open(const char *path, int *exit_code)
{
    if (!check_replaceable(path)) {
        *exit_code = EXIT_USAGE;
        return NULL;
    }
    g_autoptr(GError) error = NULL;
    struct new_file *file = new_file_open(path, &error);
    if (file == NULL) {
        *exit_code = command_fail(EXIT_FAILED, "%s", error->message);
        return NULL;
    }
    struct sigaction action = {.sa_handler = on_end_signal, .sa_flags = (int)SA_RESETHAND};
    unfinished = g_strdup(new_file_part(file));
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    return file;
}
