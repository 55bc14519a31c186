#include "cli/wait/log_follower.h"
#include <glib.h>
#include <string.h>

const char *const log_follower_headers[] = {"X-Brood-Keep-Alive: 1", NULL};

bool log_follower_has_begun(const struct log_follower *follower)
{
    return follower->position[0] != '\0';
}

char *log_follower_path(const struct log_follower *follower, const char *path)
{
    bool resumes = log_follower_has_begun(follower);
    return g_strconcat(path, "&follow&positions", resumes ? "&from=" : NULL, follower->position,
                       NULL);
}

static void show(const struct log_follower *follower, const char *bytes, size_t size)
{
    if (follower->on_text != NULL) follower->on_text(bytes, size, follower->data);
    else fwrite(bytes, 1, size, stdout);
}

/* A line begins. Is it to be shown? */
static void begin_line(struct log_follower *follower)
{
    follower->mark[follower->mark_size] = '\0';
    follower->mark_size = 0;
    follower->in_line = true;
    bool same = strcmp(follower->mark, follower->position) == 0;
    follower->hidden = same && follower->again > 0;
    if (follower->hidden) {
        follower->again -= 1;
        return;
    }
    follower->again = 0;
    follower->lines = same ? follower->lines + 1 : 1;
    g_strlcpy(follower->position, follower->mark, sizeof follower->position);
}

void log_follower_feed(const char *bytes, size_t size, void *data)
{
    struct log_follower *follower = data;
    for (const char *at = bytes, *end = bytes + size; at < end;) {
        if (!follower->in_line) {
            if (*at == ' ') begin_line(follower);
            else if (*at != '\n' && follower->mark_size + 1 < LOG_POSITION_SIZE)
                follower->mark[follower->mark_size++] = *at;
            at += 1;
            continue;
        }
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        const char *next = newline != NULL ? newline + 1 : end;
        if (!follower->hidden) show(follower, at, (size_t)(next - at));
        follower->in_line = newline == NULL;
        at = next;
    }
    fflush(stdout);
}

void log_follower_begin_again(struct log_follower *follower)
{
    if (follower->in_line && !follower->hidden) {
        show(follower, "\n", 1);
        follower->lines -= 1;
    }
    follower->again = follower->lines;
    follower->mark_size = 0;
    follower->in_line = false;
}
