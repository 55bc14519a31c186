#include "lib/base/handles.h"
#include <glib.h>
#include <uv.h>

struct closing {
    unsigned open; /* libuv calls the close callbacks in no fixed order */
    void (*closed)(void *data);
    void *data;
};

static void on_closed(uv_handle_t *handle)
{
    struct closing *closing = handle->data;
    if (--closing->open > 0) return;
    if (closing->closed != NULL) closing->closed(closing->data);
    g_free(closing);
}

void handles_close(void *const *handles, void (*closed)(void *data), void *data)
{
    g_assert(handles[0] != NULL);
    struct closing *closing = g_new(struct closing, 1);
    *closing = (struct closing){.closed = closed, .data = data};
    for (uv_handle_t *handle; (handle = *handles) != NULL; handles++) {
        closing->open++;
        handle->data = closing;
        uv_close(handle, on_closed);
    }
}
