/* worker.c — the conformance suite's worker in C. test_conformance.py describes the requests. */
#include "lib/libbrood/brood.h"
#include <cjson/cJSON.h>
#include <err.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define WAITING_MAX 1024
#define NEW_STATE "{\"total\":0,\"notes\":[],\"alarms\":0}"

static struct brood *brood;
/* The calls that await one of the worker's own, by the id of that one. */
static struct {
    struct brood_event call;
    double then_add, refund;
    bool dies;
} waiting[WAITING_MAX];
static uint64_t last_id;

static double number(const cJSON *object, const char *name)
{
    const cJSON *member = cJSON_GetObjectItem(object, name);
    return member != NULL ? member->valuedouble : 0;
}

static const char *string(const cJSON *object, const char *name)
{
    return cJSON_GetStringValue(cJSON_GetObjectItem(object, name));
}

static cJSON *load(void)
{
    return cJSON_Parse(brood_state(brood) ?: NEW_STATE);
}

static void set(cJSON *state, const char *name, double value)
{
    cJSON_ReplaceItemInObject(state, name, cJSON_CreateNumber(value));
}

/* Frees the state, and returns its total. */
static double store(cJSON *state)
{
    char *text = cJSON_PrintUnformatted(state);
    bool has_changed = strcmp(text, brood_state(brood) ?: NEW_STATE) != 0;
    if (has_changed && brood_set_state(brood, text) != 0 && errno != EMSGSIZE)
        err(1, "set the state");
    free(text);
    double total = number(state, "total");
    cJSON_Delete(state);
    return total;
}

static void add_note(cJSON *state, const char *note)
{
    cJSON_AddItemToArray(cJSON_GetObjectItem(state, "notes"), cJSON_CreateString(note));
}

static void send_message(const cJSON *message, uint64_t id)
{
    char *body = cJSON_PrintUnformatted(cJSON_GetObjectItem(message, "body"));
    struct brood_request request = {
        .id = id, .to = string(message, "to"), .key = string(message, "key"), .body = body};
    request.timeout_ms = (unsigned)number(message, "timeout_ms");
    int (*method)(struct brood *, const struct brood_request *) = id != 0 ? brood_call : brood_send;
    if (cJSON_HasObjectItem(message, "read")) method = brood_read;
    if (method(brood, &request) != 0) err(1, "send a message");
    free(body);
}

static char *on_call(const char *body, void *data)
{
    (void)data;
    const char *broken = brood_sender(brood) != NULL ? getenv("BROKEN") : NULL;
    if (broken != NULL && strcmp(broken, "die") == 0) _exit(1);
    if (broken != NULL) {
        brood_set_error(brood, "exception", "a typo");
        return NULL;
    }
    cJSON *request = cJSON_Parse(body), *state = load();
    usleep((useconds_t)(1000 * number(request, "pause_ms")));
    set(state, "total", number(state, "total") + number(request, "add"));
    const char *note = string(request, "note");
    if (note != NULL) add_note(state, *note != '\0' ? note : brood_sender(brood));
    if (number(request, "alarms") > 0) {
        int64_t at_ms = (time(NULL) + 1) * 1000;
        set(state, "alarms", number(request, "alarms"));
        cJSON_AddNumberToObject(state, "alarm_at", (double)at_ms);
        brood_set_alarm(brood, at_ms);
    }
    if (cJSON_HasObjectItem(request, "at_alarm")) {
        cJSON_AddItemToObject(state, "at_alarm", cJSON_DetachItemFromObject(request, "at_alarm"));
        brood_set_alarm(brood, (time(NULL) + 1) * 1000);
    }
    double total = store(state);
    const cJSON *message;
    cJSON_ArrayForEach(message, cJSON_GetObjectItem(request, "send")) send_message(message, 0);
    if (cJSON_HasObjectItem(request, "delete")) brood_delete_key(brood);
    if (cJSON_HasObjectItem(request, "call")) {
        last_id++;
        waiting[last_id % WAITING_MAX].call = brood_defer(brood);
        waiting[last_id % WAITING_MAX].then_add = number(request, "then_add");
        const char *if_refused = string(request, "if_refused") ?: "";
        waiting[last_id % WAITING_MAX].dies = strcmp(if_refused, "die") == 0;
        waiting[last_id % WAITING_MAX].refund =
            strcmp(if_refused, "refund") == 0 ? -number(request, "add") : 0;
        send_message(cJSON_GetObjectItem(request, "call"), last_id);
    }
    const char *fail = string(request, "fail");
    if (fail != NULL && strcmp(fail, "refuse") == 0) brood_set_error(brood, "closed", "not today");
    else if (fail != NULL) brood_set_error(brood, "exception", "a bug");
    cJSON_Delete(request);
    char *reply;
    if (asprintf(&reply, "{\"total\":%.0f,\"pid\":%d}", total, (int)getpid()) < 0) err(1, "reply");
    return reply;
}

static void on_message(const char *body, void *data)
{
    free(on_call(body, data));
}

static const char *code_of(const cJSON *failure)
{
    return string(cJSON_GetObjectItem(failure, "error"), "code") ?: string(failure, "code");
}

static void on_result(uint64_t id, bool ok, const char *value, void *data)
{
    (void)data;
    char *reply = NULL;
    cJSON *failure = ok ? NULL : cJSON_Parse(value);
    const char *delivered = string(failure, "delivered") ?: "";
    if (ok) {
        cJSON *state = load();
        set(state, "total", number(state, "total") + waiting[id % WAITING_MAX].then_add);
        if (asprintf(&reply, "{\"total\":%.0f,\"result\":%s}", store(state), value) < 0)
            err(1, "reply");
    } else if (strcmp(delivered, "unknown") == 0 || strcmp(delivered, "partly") == 0) {
        if (asprintf(&reply, "{\"total\":%.0f,\"delivered\":\"%s\"}", store(load()), delivered) < 0)
            err(1, "reply");
    } else if (waiting[id % WAITING_MAX].dies) {
        _exit(1);
    } else if (waiting[id % WAITING_MAX].refund != 0) {
        cJSON *state = load();
        set(state, "total", number(state, "total") + waiting[id % WAITING_MAX].refund);
        if (asprintf(&reply, "{\"total\":%.0f}", store(state)) < 0) err(1, "reply");
    } else {
        bool is_refusal = strcmp(string(failure, "code"), "rejected") == 0;
        brood_set_error(brood, is_refusal ? code_of(failure) : "exception",
                        string(failure, "detail"));
    }
    cJSON_Delete(failure);
    const struct brood_event *call = &waiting[id % WAITING_MAX].call; /* an alarm has none */
    if (call->id != 0 && brood_reply(brood, call, reply) != 0) err(1, "reply");
    free(reply);
}

static void on_alarm(void *data)
{
    cJSON *state = load();
    if (cJSON_HasObjectItem(state, "at_alarm")) {
        char *request = cJSON_PrintUnformatted(cJSON_GetObjectItem(state, "at_alarm"));
        on_message(request, data);
        free(request);
        cJSON_Delete(state);
        return;
    }
    set(state, "alarms", number(state, "alarms") - 1);
    if (number(state, "alarms") > 0) brood_set_alarm(brood, (int64_t)number(state, "alarm_at"));
    store(state);
}

static void on_undelivered(const char *value, void *data)
{
    (void)data;
    cJSON *notice = cJSON_Parse(value), *state = load();
    char note[256];
    snprintf(note, sizeof note, "%s %s", string(notice, "key"),
             code_of(cJSON_GetObjectItem(notice, "error")));
    const cJSON *body = cJSON_GetObjectItem(notice, "body");
    if (cJSON_HasObjectItem(body, "refund"))
        set(state, "total", number(state, "total") + number(body, "add"));
    else add_note(state, note);
    store(state);
    cJSON_Delete(notice);
}

int main(void)
{
    struct brood_callbacks callbacks = {.call = on_call,
                                        .message = on_message,
                                        .result = on_result,
                                        .alarm = on_alarm,
                                        .undelivered = on_undelivered};
    brood = brood_open();
    if (brood == NULL) err(1, "open the channel");
    while (brood_step(brood, &callbacks, -1) >= 0) {}
    err(1, "use the channel");
}
