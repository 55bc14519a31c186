#include "cli/wait/job_output.h"
#include "cli/output/table.h"
#include "cli/pages.h"
#include "cli/wait/log_tail.h"
#include "lib/base/each.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define LINE_BYTES_MAX ((size_t)1 << 20) /* the rest of a longer line is omitted */
#define READ_MS 5000 /* for one request: a dead node must not hold up the wait */
#define END_TRIES 3  /* requests in a row that bring nothing of an ended attempt */

enum attempt_state {
    ATTEMPT_OPEN,
    ATTEMPT_PRINTED,
    ATTEMPT_UNREADABLE,
};

struct job_output {
    char *name;
    uint64_t first_epoch;
    uint64_t epoch; /* of the attempt that is being printed; 0: none yet */
    enum attempt_state state;
    struct log_tail tail;
    GString *line; /* what has arrived of the next line, with its position */
    GString *text; /* what the tail lets through */
    uint64_t printed_lines;
    bool has_warned;
};

struct job_output *job_output_new(const char *name, uint64_t first_epoch)
{
    struct job_output *output = g_new0(struct job_output, 1);
    output->name = g_strdup(name);
    output->first_epoch = first_epoch;
    output->line = g_string_new(NULL);
    output->text = g_string_new(NULL);
    return output;
}

void job_output_free(void *data)
{
    struct job_output *output = data;
    log_tail_clear(&output->tail);
    g_string_free(output->line, TRUE);
    g_string_free(output->text, TRUE);
    g_free(output->name);
    g_free(output);
}

/* The tail sees only whole lines, so an unfinished one does not move its position. */
static void end_line(struct job_output *output)
{
    g_string_append_c(output->line, '\n');
    log_tail_feed(output->line->str, output->line->len, &output->tail);
    g_string_truncate(output->line, 0);
    if (output->text->len == 0) return; /* it was printed before */
    g_autofree char *valid = g_utf8_make_valid(output->text->str, (gssize)output->text->len);
    g_autofree char *raw = g_strconcat(output->name, " | ", valid, NULL);
    g_autofree char *safe = text_for_terminal(g_strchomp(raw));
    puts(safe);
    g_string_truncate(output->text, 0);
    output->printed_lines += 1;
}

static void on_bytes(const char *bytes, size_t size, void *data)
{
    struct job_output *output = data;
    for (const char *at = bytes, *end = bytes + size; at < end;) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        size_t length = (size_t)((newline != NULL ? newline : end) - at);
        g_string_append_len(output->line, at,
                            (gssize)MIN(length, LINE_BYTES_MAX - output->line->len));
        if (newline == NULL) return;
        end_line(output);
        at = newline + 1;
    }
}

static void read_once(struct job_output *output, struct api *api, enum job_output_extent extent,
                      struct api_response *response)
{
    g_autofree char *query =
        g_strdup_printf("/logs?tail=%d&epoch=%" PRIu64 "%s", LOG_TAIL_ALL, output->epoch,
                        extent == OUTPUT_TO_END ? "&follow" : "");
    g_autofree char *logs = api_path("/v1/children/", output->name, query);
    g_autofree char *path = log_tail_path(&output->tail, logs);
    struct api_request request = {.method = "GET",
                                  .path = path,
                                  .wait_ms = READ_MS,
                                  .overload_deadline_ms = monotonic_ms() + READ_MS};
    api_stream(api, &request, on_bytes, output, response);
    if (response->exit_code == EXIT_DONE && extent != OUTPUT_NEW_LINES) end_line(output);
    g_string_truncate(output->line, 0);
    log_tail_begin_again(&output->tail);
    fflush(stdout);
}

static void give_up(struct job_output *output, const struct api_response *response)
{
    output->state = ATTEMPT_UNREADABLE;
    if (output->has_warned) return;
    output->has_warned = true;
    g_autofree char *raw = g_strconcat(output->name, ": ", response->error, NULL);
    g_autofree char *safe = text_for_terminal(raw);
    fprintf(stderr, "warning: cannot show the output of %s\n", safe);
}

static void print_attempt(struct job_output *output, struct api *api, enum job_output_extent extent)
{
    for (unsigned failures = 0; output->state == ATTEMPT_OPEN;) {
        uint64_t printed_before = output->printed_lines;
        g_auto(api_response) response = {0};
        read_once(output, api, extent, &response);
        /* An attempt without output is unknown to its node. */
        bool has_all =
            response.exit_code == EXIT_DONE || response.status == 404 || response.status == 409;
        failures = output->printed_lines > printed_before ? 0 : failures + 1;
        if (response.status == 401 || response.status == 403) give_up(output, &response);
        else if (extent != OUTPUT_TO_END) return;
        else if (has_all) output->state = ATTEMPT_PRINTED;
        else if (failures == END_TRIES) give_up(output, &response);
        else g_usleep(LOG_RESUME_PAUSE_MS * 1000);
    }
}

static void begin_attempt(struct job_output *output, uint64_t epoch)
{
    log_tail_clear(&output->tail);
    output->tail = (struct log_tail){.collected = output->text};
    output->epoch = epoch;
    output->state = ATTEMPT_OPEN;
}

/* Several attempts may have begun and ended since the rollout was last read. */
static void print_attempts_before(struct job_output *output, struct api *api, uint64_t epoch)
{
    if (output->epoch != 0) print_attempt(output, api, OUTPUT_TO_END);
    g_auto(api_response) response = {0};
    api_read(api, "/v1/children/{}/events", output->name, &response);
    g_autoptr(GPtrArray) events = page_decode(&response, &brood__event__descriptor);
    if (events == NULL) return;
    EACH_POINTER (const Brood__Event, event, events) {
        if (event->epoch < output->first_epoch) continue;
        if (event->epoch <= output->epoch || event->epoch >= epoch) continue;
        begin_attempt(output, event->epoch);
        print_attempt(output, api, OUTPUT_TO_END);
    }
}

bool job_output_print(struct job_output *output, struct api *api, uint64_t epoch,
                      enum job_output_extent extent)
{
    uint64_t printed_before = output->printed_lines;
    if (epoch > output->epoch) {
        print_attempts_before(output, api, epoch);
        begin_attempt(output, epoch);
    }
    if (epoch == output->epoch) print_attempt(output, api, extent);
    return output->printed_lines > printed_before;
}

bool job_output_is_complete(const struct job_output *output, uint64_t epoch)
{
    return output != NULL && output->epoch == epoch && output->state == ATTEMPT_PRINTED &&
           log_tail_has_begun(&output->tail);
}
