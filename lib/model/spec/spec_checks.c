#include "lib/model/spec/spec_checks.h"
#include "lib/base/compare.h"
#include "lib/model/spec/expose.h"
#include <string.h>

enum spec_check spec_next_check(const Brood__ChildSpec *spec, bool ready_has_passed)
{
    bool has_ready = spec->ready != NULL && spec->ready->type != BROOD__READY__TYPE__NONE;
    if (has_ready && !ready_has_passed) return SPEC_CHECK_READY;
    return spec->health != NULL ? SPEC_CHECK_HEALTH : SPEC_CHECK_NONE;
}

bool spec_checks_readiness(const Brood__ChildSpec *spec)
{
    return spec_next_check(spec, false) != SPEC_CHECK_NONE;
}

bool spec_has_probe(const Brood__ChildSpec *spec)
{
    if (spec->health != NULL && spec->health->type != BROOD__HEALTH__TYPE__NOTIFY) return true;
    return spec_next_check(spec, false) == SPEC_CHECK_READY &&
           spec->ready->type != BROOD__READY__TYPE__NOTIFY;
}

uint64_t spec_watchdog_usec(const Brood__ChildSpec *spec)
{
    if (spec->health == NULL || spec->health->type != BROOD__HEALTH__TYPE__NOTIFY) return 0;
    return (uint64_t)spec->health->interval_ms * spec->health->failures * 1000;
}

int64_t spec_ready_timeout_ms(const Brood__ChildSpec *spec)
{
    static const Brood__Ready defaults = BROOD__READY__INIT;
    int64_t timeout_ms = spec->ready != NULL ? spec->ready->timeout_ms : defaults.timeout_ms;
    if (spec->health != NULL) timeout_ms += spec->health->start_period_ms;
    return timeout_ms;
}

bool spec_port_is_local(const Brood__ChildSpec *spec, const char *label)
{
    if (expose_has_port(spec, label)) return !spec->expose->publish;
    return strings_contain(spec->local_ports, spec->n_local_ports, label);
}
