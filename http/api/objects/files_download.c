/* files_download.c — sends one version of a child's data as an archive, or one of its files, or
 * lists one of its directories. After a failure in the middle of the bytes, the connection is
 * closed without the last chunk. */
#include "http/api/handlers.h"
#include "http/api/objects/archive_transfer.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/list.h"
#include "lib/base/message.h"
#include "lib/pack/entry_search.h"
#include <inttypes.h>
#include <string.h>

struct download {
    struct archive_transfer transfer;
    char *path; /* NULL: the archive */
    struct entry_search search;
    struct list list;
    GTree *page; /* of a listing, as entry_search_list returns it */
    char piece[TRANSFER_PIECE_BYTES];
    size_t size, sent; /* of the piece */
    bool is_last;
};

static void download_clear(void *data)
{
    struct download *download = data;
    g_free(download->path);
    entry_search_clear(&download->search);
    list_clear(&download->list);
    g_clear_pointer(&download->page, g_tree_unref);
    archive_transfer_clear(&download->transfer);
}

/* ------------------------------------------------------------------ paths */

static ssize_t read_archive(void *archive, void *bytes, size_t size, GError **error)
{
    return version_archive_read(archive, bytes, size, error);
}

static bool rewind_archive(void *archive, GError **error)
{
    return version_archive_rewind(archive, error);
}

/* These two set the transfer's fault unless the search has found what they ask for. */
static bool expect_entry(struct download *download)
{
    if (download->search.entry.type != ENTRY_END) return true;
    return fault_set(&download->transfer.inbound.transfer.fault, FAULT_NOT_FOUND, "/path",
                     "'%s' has no saved file '%s'; 'brood files ls %s:' lists its files",
                     download->transfer.source, printable(download->path).text,
                     download->transfer.source);
}

static bool expect_file(struct download *download)
{
    const struct entry *entry = &download->search.entry;
    struct fault *fault = &download->transfer.inbound.transfer.fault;
    const struct printable path = printable(*download->path != '\0' ? download->path : ".");
    if (*download->path == '\0' || entry->type == ENTRY_DIRECTORY)
        return fault_set(
            fault, FAULT_CONFLICT, "/path",
            "'%s' is a directory; 'brood files get %s FILE.tar.zst' downloads all files", path.text,
            download->transfer.source);
    if (entry->type == ENTRY_SYMBOLIC_LINK)
        return fault_set(fault, FAULT_CONFLICT, "/path",
                         "'%s' is a symbolic link to '%s', and links are not followed", path.text,
                         printable(entry->target).text);
    if (entry->type == ENTRY_FIFO)
        return fault_set(fault, FAULT_CONFLICT, "/path", "'%s' is a FIFO", path.text);
    return expect_entry(download);
}

/* ------------------------------------------------------------------ bytes */

static void read_piece(void *data)
{
    struct download *download = data;
    download->size = download->sent = 0;
    while (download->size < sizeof download->piece && !download->is_last) {
        g_autoptr(GError) error = NULL;
        char *out = download->piece + download->size;
        size_t room = sizeof download->piece - download->size;
        ssize_t count = download->path != NULL
                            ? entry_search_read(&download->search, out, room, &error)
                            : version_archive_read(download->transfer.archive, out, room, &error);
        if (count < 0) {
            archive_transfer_fail(&download->transfer, error);
            return;
        }
        download->size += (size_t)count;
        download->is_last = count == 0;
    }
}

static void on_piece(struct request *request, struct operation *operation)
{
    const struct transfer *transfer = request->data;
    (void)operation;
    if (transfer->fault.code != FAULT_NONE)
        g_warning("a download was aborted: %s", transfer->fault.detail);
    request_resume(request);
}

static ssize_t read_content(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct download *download = request->data;
    const struct transfer *transfer = request->data;
    (void)position;
    if (request->disconnected || request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (request->wait.operation == NULL) {
        if (transfer->fault.code != FAULT_NONE) return MHD_CONTENT_READER_END_WITH_ERROR;
        size_t size = MIN(size_max, download->size - download->sent);
        memcpy(out, download->piece + download->sent, size);
        download->sent += size;
        if (size > 0) return (ssize_t)size;
        if (download->is_last) return MHD_CONTENT_READER_END_OF_STREAM;
        transfer_step(request, read_piece, on_piece);
    }
    request_suspend(request);
    return 0;
}

static bool find_file(struct download *download)
{
    g_autoptr(GError) error = NULL;
    if (*download->path == '\0' || entry_search_find(&download->search, download->path, &error))
        return expect_file(download);
    archive_transfer_fail(&download->transfer, error);
    return false;
}

/* The first piece precedes the status, so that most failures get a problem document. */
static void read_first_piece(void *data)
{
    struct download *download = data;
    archive_transfer_load(download);
    if (download->transfer.inbound.transfer.fault.code != FAULT_NONE) return;
    if (download->path == NULL || find_file(download)) read_piece(download);
}

/* A tenant's file must never be rendered with the origin of the dashboard. */
static void mark_as_attachment(struct MHD_Response *response, const char *path)
{
    g_autofree char *name = g_path_get_basename(path);
    g_autofree char *escaped = g_uri_escape_string(name, NULL, false);
    g_autofree char *disposition = g_strconcat("attachment; filename*=UTF-8''", escaped, NULL);
    MHD_add_response_header(response, "Content-Disposition", disposition);
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(response, "Content-Security-Policy", "default-src 'none'; sandbox");
}

static void on_first_piece(struct request *request)
{
    const struct download *download = request->data;
    if (!auth_check_again(request)) return;
    request->response.etag = download->transfer.version.number;
    const char *type = download->path != NULL ? "application/octet-stream" : "application/zstd";
    response_stream(request, type, sizeof download->piece, read_content);
    if (download->path != NULL) mark_as_attachment(request->response.handle, download->path);
}

static void send_bytes(struct request *request)
{
    transfer_try(request, read_first_piece, on_first_piece);
}

/* ------------------------------------------------------------------ listings */

static void read_page(void *data)
{
    struct download *download = data;
    g_autoptr(GError) error = NULL;
    archive_transfer_load(download);
    if (download->transfer.inbound.transfer.fault.code != FAULT_NONE) return;
    /* The entry beyond the limit shows that there is another page. */
    download->page = entry_search_list(&download->search, download->path, download->list.after,
                                       download->list.limit + 1, &error);
    if (download->page == NULL) archive_transfer_fail(&download->transfer, error);
    else expect_entry(download);
}

static Brood__SavedFile__Kind kind_of(const struct entry *entry)
{
    switch (entry->type) {
    case ENTRY_DIRECTORY: return BROOD__SAVED_FILE__KIND__DIRECTORY;
    case ENTRY_SYMBOLIC_LINK: return BROOD__SAVED_FILE__KIND__LINK;
    case ENTRY_FIFO: return BROOD__SAVED_FILE__KIND__FIFO;
    default: return BROOD__SAVED_FILE__KIND__FILE;
    }
}

static void add_entry(struct list *list, const char *name, const struct entry *entry)
{
    message_autofree Brood__SavedFile *file = message_new(&brood__saved_file__descriptor);
    file->name = g_utf8_make_valid(name, -1);
    MESSAGE_SET(file, kind, kind_of(entry));
    MESSAGE_SET(file, size_bytes, entry->size);
    MESSAGE_SET(file, mode, entry->mode);
    MESSAGE_SET(file, modified_at, entry->mtime_ns / 1'000'000);
    if (entry->type == ENTRY_SYMBOLIC_LINK) file->target = g_utf8_make_valid(entry->target, -1);
    list_add_message(list, name, &file->base);
}

static void on_page(struct request *request)
{
    struct download *download = request->data;
    struct list *list = &download->list;
    if (!auth_check_again(request)) return;
    g_string_printf(list->text, "{\"version\":%" PRIu64 ",\"items\":[",
                    download->transfer.version.number);
    for (GTreeNode *node = g_tree_node_first(download->page);
         node != NULL && list_has_capacity(list); node = g_tree_node_next(node))
        add_entry(list, g_tree_node_key(node), g_tree_node_value(node));
    list_respond(list);
}

static void send_listing(struct request *request)
{
    transfer_try(request, read_page, on_page);
}

/* ------------------------------------------------------------------ the request */

/* False after responding with a problem. */
static bool read_query(struct request *request, uint64_t *number, bool *lists)
{
    struct download *download = request->data;
    if (!request_number(request, "version", 1, INT64_MAX, number)) return false;
    if (!request_time(request, "at", &download->transfer.at_ms)) return false;
    if (request_parameter(request, "at") != NULL) {
        if (*number != 0)
            return response_problem(request, FAULT_INVALID, "/at",
                                    "'version' and 'at' cannot be used together");
        download->transfer.at_ms = MAX(download->transfer.at_ms, 1);
    }
    if (!request_flag(request, "list", lists)) return false;
    if (!list_open(&download->list, request)) return false;
    if (!*lists && request_parameter(request, "path") == NULL) return true;
    download->path = archive_transfer_read_path(request);
    return download->path != NULL;
}

void files_get(struct request *request)
{
    uint64_t number = 0;
    bool lists = false;
    struct fault fault;
    struct download *download =
        archive_transfer_begin(request, sizeof *download, download_clear, &fault);
    if (download == NULL) {
        response_fault(request, &fault);
        return;
    }
    if (!read_query(request, &number, &lists)) return;
    download->transfer.mode = download->path != NULL ? UNPACKER_READ : UNPACKER_EXPORT;
    download->search.source.read = read_archive;
    download->search.source.data = download->transfer.archive;
    download->search.rewind = rewind_archive;
    archive_transfer_select(request, request->arguments[0], number,
                            lists ? send_listing : send_bytes);
}
