/* send.c — collects the program's changes, replies and calls, and writes them as lines. */
#include "lib/libbrood/internal.h"
#include <errno.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define CODE_BYTES 64
#define DETAIL_BYTES 1000
#define TIMEOUT_MS_MAX 600000

static int fail_with(int error)
{
    errno = error;
    return -1;
}

static void changes_reset(struct changes *changes)
{
    *changes = (struct changes){
        .objects = {.bytes = changes->objects.bytes, .capacity = changes->objects.capacity}};
}

/* A value that is too large is sent too: the agent then tells whoever is waiting for it. */
static void add_value(struct changes *changes, const char *label, const char *value)
{
    if (value == NULL) value = "null";
    if (strlen(value) > BROOD_BODY_MAX) changes->is_too_large = true;
    libbrood_text_add(&changes->objects, label);
    libbrood_text_add(&changes->objects, value);
}

/* An `id` of 0 is omitted. The caller adds the other members, and the closing brace. */
static void begin_object(struct changes *changes, const char *type, uint64_t id)
{
    changes->object_count++;
    libbrood_text_add_string(&changes->objects, ",{\"type\":", type, SIZE_MAX);
    if (id != 0) libbrood_text_add_number(&changes->objects, ",\"id\":", id);
}

/* ---- preparing changes */

const char *brood_state(const struct brood *brood)
{
    return brood->new_state != NULL ? brood->new_state : brood->state;
}

int brood_set_state(struct brood *brood, const char *state)
{
    if (brood->awaits_state) return fail_with(EPROTO);
    char *copy = strdup(state != NULL ? state : "null");
    if (copy == NULL) return -1;
    free(brood->new_state);
    brood->new_state = copy;
    return strlen(copy) > BROOD_BODY_MAX ? fail_with(EMSGSIZE) : 0;
}

void brood_set_alarm(struct brood *brood, int64_t at_ms)
{
    brood->prepared.has_alarm = true;
    brood->prepared.alarm_at_ms = at_ms;
}

void brood_delete_key(struct brood *brood)
{
    brood->prepared.deletes_key = true;
}

static void add_request(struct changes *changes, const char *type, uint64_t id,
                        const struct brood_request *request)
{
    begin_object(changes, type, id);
    changes->has_message |= strcmp(type, "send") == 0;
    libbrood_text_add_string(&changes->objects, ",\"to\":", request->to, SIZE_MAX);
    libbrood_text_add_string(&changes->objects, ",\"key\":", request->key, SIZE_MAX);
    if (id != 0) {
        libbrood_text_add_string(&changes->objects,
                                 ",\"idempotency_key\":", request->idempotency_key, SIZE_MAX);
        if (request->timeout_ms != 0)
            libbrood_text_add_number(&changes->objects, ",\"timeout_ms\":", request->timeout_ms);
    }
    add_value(changes, ",\"body\":", request->body);
    libbrood_text_add(&changes->objects, "}");
}

int brood_send(struct brood *brood, const struct brood_request *request)
{
    add_request(&brood->prepared, "send", 0, request);
    if (brood->prepared.objects.has_failed) return fail_with(ENOMEM);
    return brood->prepared.is_too_large ? fail_with(EMSGSIZE) : 0;
}

void libbrood_discard_changes(struct brood *brood)
{
    if (brood->new_state != NULL) brood->has_discarded_state = true;
    free(brood->new_state);
    brood->new_state = NULL;
    changes_reset(&brood->prepared);
}

void brood_set_error(struct brood *brood, const char *code, const char *detail)
{
    libbrood_discard_changes(brood);
    brood->has_failed = true;
    brood->error.size = 0;
    libbrood_text_add_string(&brood->error, "{\"code\":", code ?: "rejected", CODE_BYTES);
    libbrood_text_add_string(&brood->error, ",\"detail\":", detail, DETAIL_BYTES);
    libbrood_text_add(&brood->error, "}");
}

/* ---- completing them */

/* Any call that the program has received, and not answered, may have had a part in the changes. */
static void begin_open_calls(struct brood *brood)
{
    for (size_t i = 0; i < brood->open_calls.count; i++)
        libbrood_text_add_number(&brood->begun_calls, ",", brood->open_calls.items[i]);
    brood->open_calls.count = 0;
}

void libbrood_complete(struct brood *brood)
{
    struct changes *prepared = &brood->prepared, *batch = &brood->batch;
    if (brood->new_state != NULL || prepared->has_alarm || prepared->has_message)
        begin_open_calls(brood);
    if (brood->new_state != NULL) {
        free(brood->state);
        brood->state = brood->new_state;
        brood->new_state = NULL;
        brood->state_is_unsent = true;
    }
    if (prepared->has_alarm) {
        batch->has_alarm = brood->knows_alarm = true;
        batch->alarm_at_ms = brood->alarm_at_ms = prepared->alarm_at_ms;
    }
    batch->deletes_key |= prepared->deletes_key;
    batch->is_too_large |= prepared->is_too_large;
    batch->object_count += prepared->object_count;
    batch->objects.has_failed |= prepared->objects.has_failed;
    libbrood_text_add_bytes(&batch->objects, prepared->objects.bytes, prepared->objects.size);
    changes_reset(prepared);
}

/* ---- writing them */

static int send_all(const struct brood *brood, const char *text, size_t size)
{
    while (size > 0) {
        ssize_t sent = send(brood->fd, text, size, MSG_NOSIGNAL);
        if (sent < 0 && errno == EAGAIN) {
            struct pollfd polled = {.fd = brood->fd, .events = POLLOUT};
            poll(&polled, 1, -1);
        } else if (sent < 0 && errno != EINTR) {
            return -1;
        } else if (sent > 0) {
            text += sent;
            size -= (size_t)sent;
        }
    }
    return 0;
}

/* Adds the members that describe the batch's changes to an object of `line`, and closes it. */
static void add_changes(const struct brood *brood, struct changes *line, bool names_calls)
{
    const struct changes *batch = &brood->batch;
    struct text *text = &line->objects;
    if (names_calls || brood->begun_calls.size > 0) {
        libbrood_text_add(text, ",\"calls\":[");
        if (brood->begun_calls.size > 0)
            libbrood_text_add_bytes(text, brood->begun_calls.bytes + 1,
                                    brood->begun_calls.size - 1);
        libbrood_text_add(text, "]");
    }
    if (brood->state_is_unsent) add_value(line, ",\"state\":", brood->state);
    if (batch->has_alarm && batch->alarm_at_ms == 0) add_value(line, ",\"alarm_at\":", NULL);
    else if (batch->has_alarm)
        libbrood_text_add_number(
            text, ",\"alarm_at\":", batch->alarm_at_ms > 0 ? (uint64_t)batch->alarm_at_ms : 1);
    if (batch->deletes_key) add_value(line, ",\"delete\":", "true");
    libbrood_text_add(text, "}");
}

/* The result begins with a comma that must not be sent. */
static void compose(const struct brood *brood, struct changes *line, uint64_t save_id)
{
    const struct changes *batch = &brood->batch;
    struct text *text = &line->objects;
    if (batch->object_count == 1 && brood->batch_is_plain_reply && save_id == 0) {
        libbrood_text_add_bytes(text, batch->objects.bytes, batch->objects.size - 1);
        add_changes(brood, line, false);
        return;
    }
    libbrood_text_add(text,
                      batch->object_count > 0 ? ",[{\"type\":\"save\"" : ",{\"type\":\"save\"");
    if (save_id != 0) libbrood_text_add_number(text, ",\"id\":", save_id);
    add_changes(brood, line, true);
    libbrood_text_add_bytes(text, batch->objects.bytes, batch->objects.size);
    if (batch->object_count > 0) libbrood_text_add(text, "]");
}

/* Frees the line. */
static int send_line(const struct brood *brood, struct changes *line)
{
    struct text *text = &line->objects;
    libbrood_text_add(text, "\n");
    int result = fail_with(ENOMEM);
    if (!text->has_failed) {
        char *last = text->bytes + text->size - 1;
        for (char *at = text->bytes; (at = memchr(at, '\n', (size_t)(last - at))) != NULL;)
            *at = ' '; /* in JSON it can only be white space */
        result = send_all(brood, text->bytes + 1, text->size - 1);
    }
    free(text->bytes);
    return result == 0 && line->is_too_large ? fail_with(EMSGSIZE) : result;
}

/* Changes that could not be sent are kept, so that no later reply goes out without them. */
static int flush(struct brood *brood, uint64_t save_id)
{
    struct changes *batch = &brood->batch;
    if (batch->objects.has_failed || brood->begun_calls.has_failed) return fail_with(ENOMEM);
    bool has_changes = brood->state_is_unsent || batch->has_alarm || batch->deletes_key;
    if (!has_changes && batch->object_count == 0 && save_id == 0) return 0;
    struct changes line = {.is_too_large = batch->is_too_large};
    compose(brood, &line, save_id);
    int result = send_line(brood, &line);
    if (result != 0 && errno != EMSGSIZE) return result;
    changes_reset(batch);
    brood->begun_calls.size = 0;
    brood->state_is_unsent = brood->batch_is_plain_reply = false;
    return result;
}

int libbrood_flush(struct brood *brood)
{
    return flush(brood, 0);
}

int brood_save(struct brood *brood, uint64_t id)
{
    libbrood_complete(brood);
    return flush(brood, id);
}

static int send_request(struct brood *brood, const char *type, const struct brood_request *request)
{
    if (request->id == 0 || request->timeout_ms > TIMEOUT_MS_MAX) return fail_with(EINVAL);
    if (!libbrood_ids_add(&brood->awaited, request->id)) return fail_with(ENOMEM);
    add_request(&brood->prepared, type, request->id, request);
    return brood_save(brood, 0);
}

int brood_call(struct brood *brood, const struct brood_request *request)
{
    if (request->idempotency_key != NULL) return fail_with(EINVAL);
    return send_request(brood, "send", request);
}

int brood_read(struct brood *brood, const struct brood_request *request)
{
    return send_request(brood, "call", request);
}

int brood_reply(struct brood *brood, const struct brood_event *call, const char *body)
{
    struct changes *batch = &brood->batch;
    bool is_error = brood->error.size > 0;
    if (is_error) libbrood_discard_changes(brood);
    bool is_too_large = (brood->new_state != NULL && strlen(brood->new_state) > BROOD_BODY_MAX) ||
                        (!is_error && body != NULL && strlen(body) > BROOD_BODY_MAX) ||
                        brood->prepared.is_too_large;
    /* Its refusal must not take the earlier calls with it. */
    if (is_too_large && libbrood_flush(brood) != 0 && errno != EMSGSIZE) return -1;
    libbrood_ids_remove(&brood->open_calls, call->id);
    libbrood_complete(brood);
    brood->batch_is_plain_reply = batch->object_count == 0 && !is_error;
    begin_object(batch, "reply", call->id);
    if (is_error) libbrood_text_add(&batch->objects, ",\"error\":");
    else add_value(batch, ",\"body\":", body);
    libbrood_text_add_bytes(&batch->objects, brood->error.bytes, brood->error.size);
    libbrood_text_add(&batch->objects, "}");
    batch->objects.has_failed |= brood->error.has_failed;
    brood->error.size = 0;
    return brood->is_batching && !is_too_large ? 0 : libbrood_flush(brood);
}

/* Unsent changes go first, because the process may be stopped right after its answer. */
static int answer_handoff(struct brood *brood, const char *type, uint64_t id, const char *state)
{
    if (brood_save(brood, 0) != 0) return -1;
    struct changes line = {.object_count = 0};
    begin_object(&line, type, id);
    if (state != NULL) add_value(&line, ",\"state\":", state);
    libbrood_text_add(&line.objects, "}");
    return send_line(brood, &line);
}

int brood_resume(struct brood *brood, const struct brood_event *handoff, const char *state)
{
    return answer_handoff(brood, "resume", handoff->id, state != NULL ? state : "null");
}

int brood_restart(struct brood *brood, const struct brood_event *handoff)
{
    return answer_handoff(brood, "restart", handoff->id, NULL);
}

int brood_ignore(struct brood *brood, const struct brood_event *handoff)
{
    return answer_handoff(brood, "ignore", handoff->id, NULL);
}
