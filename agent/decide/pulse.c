#include "agent/decide/pulse.h"
#include "model/limits.h"

#define ASKED_MIN 5

uint64_t pulse_ask(struct pulse *pulse, uint64_t now_ms)
{
    if (pulse->asked_ms == 0) pulse->asked_ms = now_ms;
    pulse->asked += 1;
    return now_ms - pulse->asked_ms;
}

void pulse_answer(struct pulse *pulse)
{
    pulse->asked_ms = 0;
    pulse->asked = 0;
}

bool pulse_has_stopped(const struct pulse *pulse, uint64_t now_ms)
{
    return pulse->asked_ms != 0 && pulse->asked > ASKED_MIN &&
           now_ms - pulse->asked_ms >= LIMIT_AGENT_HANGS_MS;
}
