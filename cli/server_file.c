#include "cli/server_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/handles.h"

#define POLL_MS 1000

struct server_file {
    char *path;
    char *servers; /* as last read */
    struct endpoints *endpoints;
    uv_timer_t timer;
};

char *server_file_read(const char *path, GError **error)
{
    char *text = small_file_read(path, error);
    if (text != NULL) g_strdelimit(text, "\n", ',');
    return text;
}

static void reread(uv_timer_t *timer)
{
    struct server_file *file = timer->data;
    /* A pipe has already been read to its end, and opening it again could block. */
    if (!g_file_test(file->path, G_FILE_TEST_IS_REGULAR)) return;
    g_autofree char *servers = server_file_read(file->path, NULL);
    if (servers == NULL || g_strcmp0(servers, file->servers) == 0) return;
    g_auto(GStrv) urls = g_strsplit(servers, ",", -1);
    endpoints_update(file->endpoints, (const char *const *)urls, g_strv_length(urls));
    g_free(file->servers);
    file->servers = g_steal_pointer(&servers);
}

struct server_file *server_file_open(uv_loop_t *loop, const char *path, struct endpoints *endpoints)
{
    struct server_file *file = g_new0(struct server_file, 1);
    file->path = g_strdup(path);
    file->endpoints = endpoints;
    uv_timer_init(loop, &file->timer);
    file->timer.data = file;
    uv_timer_start(&file->timer, reread, POLL_MS, POLL_MS);
    uv_unref((uv_handle_t *)&file->timer);
    reread(&file->timer); /* an initial address that no update has listed is never dropped */
    return file;
}

void server_file_close(struct server_file *file)
{
    if (file == NULL) return;
    g_free(file->path);
    g_free(file->servers);
    HANDLES_CLOSE(g_free, file, &file->timer);
}
