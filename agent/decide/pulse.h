/* pulse.h — detects a stalled event loop: another thread pings it, and it answers when it runs.
 * Pure: times are CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_AGENT_DECIDE_PULSE_H
#define BROOD_AGENT_DECIDE_PULSE_H

#include <stdbool.h>
#include <stdint.h>

struct pulse {
    uint64_t asked_ms; /* the oldest unanswered ping; 0: none */
    unsigned asked;    /* how many there are */
};
/* Counts a ping. Returns how long the loop has not answered. */
uint64_t pulse_ask(struct pulse *pulse, uint64_t now_ms);
void pulse_answer(struct pulse *pulse);
/* Does the loop hang? That takes several unanswered pings, since time also passes in a suspend. */
bool pulse_has_stopped(const struct pulse *pulse, uint64_t now_ms);

#endif
