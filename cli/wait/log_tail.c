#include "cli/wait/log_tail.h"
#include "lib/base/each.h"
#include <stdio.h>
#include <string.h>

/* Within the 8 KiB that proxies accept. A child whose position does not fit resumes at its tail. */
#define PATH_BYTES 6000

/* How far the output of one child has been printed. */
struct cursor {
    char position[LOG_POSITION_SIZE]; /* of the last line that was begun */
    unsigned lines;                   /* printed with that position */
    unsigned again;                   /* of those, how many are still to be skipped */
};

const char *const log_tail_headers[] = {"X-Brood-Keep-Alive: 1", NULL};

void log_tail_clear(struct log_tail *tail)
{
    g_queue_clear_full(&tail->cursors, g_free);
}

bool log_tail_has_begun(const struct log_tail *tail)
{
    return tail->cursors.length > 0;
}

char *log_tail_path(const struct log_tail *tail, const char *path)
{
    GString *text = g_string_append(g_string_new(path), "&positions");
    for (GList *at = tail->cursors.head; at != NULL && text->len < PATH_BYTES; at = at->next) {
        g_string_append(text, at->prev == NULL ? "&from=" : ",");
        g_string_append(text, ((struct cursor *)at->data)->position);
    }
    return g_string_free(text, FALSE);
}

static int compare_names(const void *cursor, const void *mark)
{
    const char *colon = strchr(mark, ':');
    size_t size = colon != NULL ? (size_t)(colon - (const char *)mark) + 1 : 0;
    return strncmp(((const struct cursor *)cursor)->position, mark, size);
}

/* Decides whether the line that begins was printed before. */
static void begin_line(struct log_tail *tail)
{
    tail->mark[tail->mark_size] = '\0';
    tail->mark_size = 0;
    tail->in_line = true;
    GList *link = g_queue_find_custom(&tail->cursors, tail->mark, compare_names);
    if (link != NULL) g_queue_unlink(&tail->cursors, link);
    else link = g_list_append(NULL, g_new0(struct cursor, 1));
    g_queue_push_head_link(&tail->cursors, link);

    struct cursor *cursor = link->data;
    int order = strverscmp(tail->mark, cursor->position);
    /* The server's own warnings have no position. */
    bool is_warning = g_str_has_suffix(tail->mark, ":0.0");
    tail->hidden = order <= 0 && cursor->again > 0 && !is_warning;
    if (tail->hidden && order == 0) cursor->again -= 1;
    if (tail->hidden || (is_warning && order < 0)) return;
    cursor->again = 0;
    cursor->lines = order == 0 ? cursor->lines + 1 : 1;
    g_strlcpy(cursor->position, tail->mark, sizeof cursor->position);
}

static void show(struct log_tail *tail, const char *bytes, size_t size)
{
    if (tail->collected != NULL) g_string_append_len(tail->collected, bytes, (gssize)size);
    else fwrite(bytes, 1, size, stdout);
}

void log_tail_feed(const char *bytes, size_t size, void *data)
{
    struct log_tail *tail = data;
    for (const char *at = bytes, *end = bytes + size; at < end;) {
        if (!tail->in_line) {
            if (*at == ' ') begin_line(tail);
            else if (*at != '\n' && tail->mark_size + 1 < LOG_POSITION_SIZE)
                tail->mark[tail->mark_size++] = *at;
            at += 1;
            continue;
        }
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        const char *next = newline != NULL ? newline + 1 : end;
        if (!tail->hidden) show(tail, at, (size_t)(next - at));
        tail->in_line = newline == NULL;
        at = next;
    }
    fflush(stdout);
}

void log_tail_begin_again(struct log_tail *tail)
{
    if (tail->in_line && !tail->hidden) {
        show(tail, "\n", 1);
        ((struct cursor *)tail->cursors.head->data)->lines -= 1;
    }
    EACH_LINKED (struct cursor, cursor, tail->cursors.head) {
        cursor->again = cursor->lines;
    }
    tail->mark_size = 0;
    tail->in_line = false;
}
