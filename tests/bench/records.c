/* records DIRECTORY — the cost of saving a child's record in the agent's record file, and in a file
 * of its own. DIRECTORY must exist; the files stay in it. */
#include "agent/records/record_file.h"
#include "lib/base/files/small_file.h"
#include <stdio.h>
#include <unistd.h>

#define CHILDREN 1000
#define SAVES (2 * CHILDREN) /* before the start, and when it runs */

static const uint8_t record[200];
static struct record_file *file;

static bool append(const char *name, GError **error)
{
    return record_file_append(file, name, record, sizeof record, error);
}

static bool replace(const char *name, GError **error)
{
    return small_file_replace(name, record, sizeof record, error);
}

static bool replace_with_glib(const char *name, GError **error)
{
    return g_file_set_contents(name, (const char *)record, sizeof record, error);
}

static void measure(const char *figure, bool (*save)(const char *name, GError **error))
{
    gint64 began_us = g_get_monotonic_time();
    for (unsigned i = 0; i < SAVES; i++) {
        g_autofree char *name = g_strdup_printf("%s-%u", figure, i % CHILDREN);
        GError *error = NULL;
        if (!save(name, &error)) g_error("%s", error->message);
    }
    printf("%s %.1f us\n", figure, (double)(g_get_monotonic_time() - began_us) / SAVES);
}

int main(int argc, char **argv)
{
    if (argc != 2 || chdir(argv[1]) != 0 || (file = record_file_open("records", NULL)) == NULL) {
        fprintf(stderr, "usage: records WRITABLE-DIRECTORY\n");
        return 2;
    }
    measure("record_appended", append);
    measure("record_renamed", replace);
    measure("record_by_glib", replace_with_glib);
    record_file_close(file);
    return 0;
}
