/* hello.c — a worker that says hi at random intervals, hands off its delay when it is moved, and
 * crashes when it is told to:
 *
 *     brood call hello-c '{"type":"status"}'
 *     brood call hello-c '{"type":"crash"}'
 *     brood move hello-c */
#include <brood.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define DELAY_MAX_MS 5000

struct worker {
    const char *name;
    int delay_ms;
    bool crash;
};

static long long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (long long)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static cJSON *on_call(const cJSON *body, void *data)
{
    struct worker *worker = data;
    const char *type = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(body, "type"));
    worker->crash = type != NULL && strcmp(type, "crash") == 0;
    cJSON *reply = cJSON_CreateObject();
    cJSON_AddStringToObject(reply, "name", worker->name);
    cJSON_AddNumberToObject(reply, "pid", getpid());
    cJSON_AddNumberToObject(reply, "delay_ms", worker->delay_ms);
    if (worker->crash) cJSON_AddTrueToObject(reply, "crashing");
    return reply;
}

static void on_message(const cJSON *body, void *data)
{
    cJSON_Delete(on_call(body, data));
}

static cJSON *on_begin_handoff(void *data)
{
    const struct worker *worker = data;
    printf("%s hands off its delay of %d ms\n", worker->name, worker->delay_ms);
    cJSON *state = cJSON_CreateObject();
    cJSON_AddNumberToObject(state, "delay_ms", worker->delay_ms);
    return state;
}

static void on_end_handoff(const cJSON *state, void *data)
{
    struct worker *worker = data;
    const cJSON *delay = cJSON_GetObjectItemCaseSensitive(state, "delay_ms");
    if (!cJSON_IsNumber(delay) || delay->valuedouble < 1 || delay->valuedouble > DELAY_MAX_MS)
        return;
    worker->delay_ms = delay->valueint;
    printf("%s continues with a delay of %d ms\n", worker->name, worker->delay_ms);
}

int main(void)
{
    const char *name = getenv("BROOD_NAME");
    struct worker worker = {.name = name != NULL ? name : "nobody"};
    struct brood_callbacks callbacks = {.data = &worker,
                                        .message = on_message,
                                        .call = on_call,
                                        .begin_handoff = on_begin_handoff,
                                        .end_handoff = on_end_handoff};
    setvbuf(stdout, NULL, _IOLBF, 0);
    srandom((unsigned)time(NULL) ^ (unsigned)getpid());
    worker.delay_ms = 1 + (int)(random() % DELAY_MAX_MS);
    struct brood *brood = brood_open();
    if (brood == NULL) {
        fprintf(stderr, "no channel: run this program under brood, with \"channel\": true\n");
        return EXIT_FAILURE;
    }
    brood_notify("READY=1");
    for (long long next_ms = now_ms();;) {
        long long left_ms = next_ms - now_ms();
        if (left_ms <= 0) {
            printf("%s says hi!\n", worker.name);
            next_ms = now_ms() + worker.delay_ms;
            continue;
        }
        if (brood_step(brood, &callbacks, (int)left_ms) < 0) {
            perror("cannot use the channel");
            return EXIT_FAILURE;
        }
        if (worker.crash) abort();
    }
}
