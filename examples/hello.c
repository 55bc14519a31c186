/* hello.c — a worker that says hi at random intervals, and crashes when it is told to. It stores
 * its delay with each reply and before a planned stop, so the next process continues with it:
 *
 *     brood call hello-c '{"type":"status"}'
 *     brood call hello-c '{"type":"crash"}'
 *     brood child move hello-c */
#include <brood.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define DELAY_MAX_MS 5000

struct worker {
    struct brood *brood;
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

/* Values are JSON text. A program with richer messages would use a JSON library. */
static void on_message(const char *body, void *data)
{
    struct worker *worker = data;
    worker->crash = strstr(body, "\"crash\"") != NULL;
}

static void store_delay(const struct worker *worker)
{
    char state[32];
    snprintf(state, sizeof state, "{\"delay_ms\":%d}", worker->delay_ms);
    if (brood_set_state(worker->brood, state) != 0) abort();
}

static char *on_call(const char *body, void *data)
{
    const struct worker *worker = data;
    char reply[256];
    on_message(body, data);
    store_delay(worker);
    snprintf(reply, sizeof reply, "{\"name\":\"%s\",\"pid\":%d,\"delay_ms\":%d%s}", worker->name,
             (int)getpid(), worker->delay_ms, worker->crash ? ",\"crashing\":true" : "");
    return strdup(reply);
}

static char *on_begin_handoff(const char *reason, void *data)
{
    const struct worker *worker = data;
    char state[32];
    (void)reason;
    printf("%s hands off its delay of %d ms\n", worker->name, worker->delay_ms);
    snprintf(state, sizeof state, "{\"delay_ms\":%d}", worker->delay_ms);
    return strdup(state);
}

static void on_end_handoff(const char *state, void *data)
{
    struct worker *worker = data;
    int delay_ms;
    if (sscanf(state, "{ \"delay_ms\" : %5d", &delay_ms) != 1 || delay_ms < 1 ||
        delay_ms > DELAY_MAX_MS)
        return;
    worker->delay_ms = delay_ms;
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
    worker.brood = brood_open();
    if (worker.brood == NULL) {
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
        if (brood_step(worker.brood, &callbacks, (int)left_ms) < 0) {
            perror("cannot use the channel");
            return EXIT_FAILURE;
        }
        if (worker.crash) abort();
    }
}
