/* content.c — finds the compiled-in files, and decompresses each once. */
#include "web/web_files.h"
#include <glib.h>
#include <string.h>
#include <zlib.h>

#define FILES_MAX 64
#define GZIP_WINDOW_BITS (16 + MAX_WBITS)

const struct web_file *web_file_find(const char *name)
{
    for (size_t i = 0; i < web_file_count; i++)
        if (strcmp(web_files[i].path + 1, name) == 0) return &web_files[i];
    return NULL;
}

static void *decompress(const struct web_file *file)
{
    void *content = g_malloc(file->size);
    z_stream stream = {.next_in = (Bytef *)file->compressed,
                       .avail_in = (uInt)file->compressed_size,
                       .next_out = content,
                       .avail_out = (uInt)file->size};
    int status = inflateInit2(&stream, GZIP_WINDOW_BITS);
    if (status == Z_OK) status = inflate(&stream, Z_FINISH);
    g_assert(status == Z_STREAM_END && stream.avail_out == 0);
    inflateEnd(&stream);
    return content;
}

const void *web_file_content(const struct web_file *file)
{
    static void *contents[FILES_MAX];
    g_assert(web_file_count <= FILES_MAX);
    void **content = &contents[file - web_files];
    if (g_atomic_pointer_get(content) == NULL) {
        void *own = decompress(file);
        if (!g_atomic_pointer_compare_and_exchange(content, NULL, own)) g_free(own);
    }
    return g_atomic_pointer_get(content);
}
