#include "cli/libexec.h"
#include "lib/base/error.h"

char *libexec_find(const char *name, GError **error)
{
    static const char *const places[] = {".", "../libexec/brood", BROOD_LIBEXECDIR};
    g_autofree char *program = g_file_read_link("/proc/self/exe", error);
    if (program == NULL) return NULL;
    g_autofree char *directory = g_path_get_dirname(program);
    for (size_t i = 0; i < G_N_ELEMENTS(places); i++) {
        g_autofree char *place = g_canonicalize_filename(places[i], directory);
        g_autofree char *path = g_build_filename(place, name, NULL);
        if (g_file_test(path, G_FILE_TEST_IS_REGULAR)) return g_steal_pointer(&path);
    }
    error_set(error, ERROR_NOT_FOUND, "%s was not found in %s or %s", name, directory,
              BROOD_LIBEXECDIR);
    return NULL;
}
