/* bank.c — examples/bank.py in C. Its state is the balance. With BROKEN, credits fail. */
#include "lib/libbrood/brood.h"
#include <cjson/cJSON.h>
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct brood *brood;

static char *on_call(const char *body, void *data)
{
    (void)data;
    cJSON *request = cJSON_Parse(body);
    const cJSON *given = cJSON_GetObjectItem(request, "amount");
    const char *to = cJSON_GetStringValue(cJSON_GetObjectItem(request, "to"));
    int balance = atoi(brood_state(brood) ?: "0"), amount = given != NULL ? given->valueint : 0;
    char text[32];
    if (brood_sender(brood) != NULL && getenv("BROKEN") != NULL) {
        brood_set_error(brood, "exception", "a typo");
    } else if (to != NULL && (amount <= 0 || amount > balance)) {
        brood_set_error(brood, "insufficient_funds", "the balance does not cover that amount");
    } else {
        snprintf(text, sizeof text, "{\"amount\":%d}", amount);
        struct brood_request credit = {.to = "bank", .key = to, .body = text};
        if (to != NULL && brood_send(brood, &credit) != 0) err(1, "send the credit");
        balance += to != NULL ? -amount : amount;
        snprintf(text, sizeof text, "%d", balance);
        if (brood_set_state(brood, text) != 0) err(1, "set the state");
    }
    cJSON_Delete(request);
    return strdup(brood_state(brood) ?: "0");
}

static void refund(const char *value, void *data)
{
    (void)data;
    cJSON *notice = cJSON_Parse(value);
    const cJSON *amount = cJSON_GetObjectItem(cJSON_GetObjectItem(notice, "body"), "amount");
    char text[32];
    snprintf(text, sizeof text, "%d", atoi(brood_state(brood) ?: "0") + amount->valueint);
    if (brood_set_state(brood, text) != 0) err(1, "set the state");
    cJSON_Delete(notice);
}

int main(void)
{
    brood = brood_open();
    if (brood == NULL) err(1, "open the channel");
    struct brood_callbacks callbacks = {.call = on_call, .undelivered = refund};
    while (brood_step(brood, &callbacks, -1) >= 0) {}
    err(1, "use the channel");
}
