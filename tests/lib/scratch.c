#include "tests/lib/scratch.h"

#include <glib.h>
#include <unistd.h>

void remove_tree(const char *path)
{
    g_autoptr(GDir) directory = g_dir_open(path, 0, NULL);
    const char *name;
    while (directory != NULL && (name = g_dir_read_name(directory)) != NULL) {
        g_autofree char *below = g_build_filename(path, name, NULL);
        if (g_file_test(below, G_FILE_TEST_IS_DIR)) remove_tree(below);
        else unlink(below);
    }
    rmdir(path);
}
