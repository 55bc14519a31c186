#include "agent/launch/worker_libraries.h"
#include "lib/base/each.h"
#include "lib/model/spec/artifact.h"
#include <errno.h>
#include <glib.h>
#include <sys/stat.h>

static const unsigned char python[] = {
#embed "../../lib/python/brood/__init__.py"
    , 0};
static const unsigned char javascript[] = {
#embed "../../lib/javascript/brood/index.js"
    , 0};

static const char *const directories[] = {"", "python", "python/brood", "javascript",
                                          "javascript/brood"};
static const struct library_file {
    const char *path, *text;
} files[] = {
    {"python/brood/__init__.py", (const char *)python},
    {"javascript/brood/index.js", (const char *)javascript},
    {"javascript/brood/package.json", "{\"name\": \"brood\", \"type\": \"commonjs\"}\n"},
};

static bool fail(const char *path, const char *why)
{
    g_warning("children cannot import brood's libraries: cannot write %s: %s", path, why);
    return false;
}

/* The modes are set separately, because the umask may exclude the children's users. */
static bool install(const char *top)
{
    for (size_t i = 0; i < G_N_ELEMENTS(directories); i++) {
        g_autofree char *path = g_build_filename(top, directories[i], NULL);
        if (mkdir(path, 0755) != 0 && errno != EEXIST) return fail(path, g_strerror(errno));
        if (chmod(path, 0755) != 0) return fail(path, g_strerror(errno));
    }
    EACH_IN (const struct library_file, file, files, G_N_ELEMENTS(files)) {
        g_autofree char *path = g_build_filename(top, file->path, NULL), *present = NULL;
        g_autoptr(GError) error = NULL;
        g_file_get_contents(path, &present, NULL, NULL);
        if (g_strcmp0(present, file->text) != 0 &&
            !g_file_set_contents(path, file->text, -1, &error))
            return fail(path, error->message);
        if (chmod(path, 0644) != 0) return fail(path, g_strerror(errno));
    }
    return true;
}

char *worker_libraries_install(const char *data_dir)
{
    g_autofree char *top = g_build_filename(data_dir, LIBRARIES_DIRECTORY, NULL);
    return install(top) ? g_steal_pointer(&top) : NULL;
}
