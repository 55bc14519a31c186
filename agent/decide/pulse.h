/* pulse.h — does a loop come round? It is asked from another thread, and answers when it does.
 * Pure: times are CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_AGENT_DECIDE_PULSE_H
#define BROOD_AGENT_DECIDE_PULSE_H

#include <stdbool.h>
#include <stdint.h>

struct pulse {
    uint64_t asked_ms; /* the oldest question without an answer; 0: there is none */
    unsigned asked;    /* how many there are */
};
/* For how long it has not answered; it is asked again. */
uint64_t pulse_ask(struct pulse *pulse, uint64_t now_ms);
void pulse_answer(struct pulse *pulse);
/* It is not expected to come round any more. Several questions must have been in vain: a machine
 * that slept has not answered for long either. */
bool pulse_has_stopped(const struct pulse *pulse, uint64_t now_ms);

#endif
