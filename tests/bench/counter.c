/* counter.c — the worker of call_figures.py. A call adds its body to the total, and returns the
 * total. With the argument "durable", each reply also stores it. */
#include "lib/libbrood/brood.h"
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct counter {
    struct brood *brood;
    bool durable;
    long long total;
};

static char *on_call(const char *body, void *data)
{
    struct counter *counter = data;
    char text[24];
    counter->total += strtoll(body, NULL, 10);
    snprintf(text, sizeof text, "%lld", counter->total);
    if (counter->durable) {
        if (brood_set_state(counter->brood, text) != 0) err(1, "set the state");
    }
    return strdup(text);
}

static void on_state(const char *state, void *data)
{
    struct counter *counter = data;
    counter->total = strtoll(state, NULL, 10);
}

int main(int argc, char **argv)
{
    struct counter counter = {.durable = argc > 1 && strcmp(argv[1], "durable") == 0};
    struct brood_callbacks callbacks = {.data = &counter, .call = on_call, .end_handoff = on_state};
    counter.brood = brood_open();
    if (counter.brood == NULL) err(1, "open the channel");
    while (brood_step(counter.brood, &callbacks, -1) >= 0) {}
    err(1, "use the channel");
}
