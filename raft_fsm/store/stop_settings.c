#include "raft_fsm/store/stop_settings.h"
#include "lib/base/message.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/records.h"

/* The limit of 30 days on durations fits into 32 bits. */
static void set_shutdown(Brood__StopSettings *settings, int64_t shutdown_ms)
{
    settings->has_shutdown_ms = shutdown_ms >= 0;
    settings->shutdown_ms = (uint32_t)MAX(shutdown_ms, 0);
}

static int32_t *copy_codes(const int32_t *codes, size_t count)
{
    return g_memdup2(codes, count * sizeof *codes);
}

void stop_settings_keep(struct child_record *next, const Brood__ChildSpec *running)
{
    if (next->node == NULL || next->assigned->stop_settings != NULL) return;
    Brood__StopSettings *kept = message_new(&brood__stop_settings__descriptor);
    kept->stop_signal = g_strdup(running->stop_signal);
    set_shutdown(kept, running->shutdown_ms);
    kept->stop_delay_ms = (uint32_t)running->stop_delay_ms;
    kept->handoff_timeout_ms = (uint32_t)running->handoff_timeout_ms;
    STRINGS_SET(kept, stop_before, running->stop_before, running->n_stop_before);
    STRINGS_SET(kept, success_signals, running->success_signals, running->n_success_signals);
    kept->n_success_exit_codes = running->n_success_exit_codes;
    kept->success_exit_codes = copy_codes(running->success_exit_codes, kept->n_success_exit_codes);
    next->assigned->stop_settings = kept;
}

void stop_settings_update(struct child_record *next, const Brood__ChildSpec *before,
                          const Brood__ChildSpec *after)
{
    Brood__StopSettings *kept = next->assigned->stop_settings;
    if (kept == NULL) return;
    if (!g_str_equal(before->stop_signal, after->stop_signal))
        string_set(&kept->stop_signal, after->stop_signal);
    if (before->shutdown_ms != after->shutdown_ms) set_shutdown(kept, after->shutdown_ms);
    if (before->stop_delay_ms != after->stop_delay_ms)
        kept->stop_delay_ms = (uint32_t)after->stop_delay_ms;
    if (before->handoff_timeout_ms != after->handoff_timeout_ms)
        kept->handoff_timeout_ms = (uint32_t)after->handoff_timeout_ms;
}

Brood__ChildSpec *child_unpack_stop_spec(const struct child_record *child)
{
    Brood__ChildSpec *spec = child_unpack_spec(child, child_assigned_spec(child), NULL);
    const Brood__StopSettings *kept = child->assigned->stop_settings;
    if (kept == NULL) return spec;
    if (spec->stop_signal != brood__child_spec__stop_signal__default_value)
        g_free(spec->stop_signal);
    spec->stop_signal = g_strdup(kept->stop_signal);
    MESSAGE_SET(spec, shutdown_ms, kept->has_shutdown_ms ? (int64_t)kept->shutdown_ms : -1);
    MESSAGE_SET(spec, stop_delay_ms, kept->stop_delay_ms);
    MESSAGE_SET(spec, handoff_timeout_ms, kept->handoff_timeout_ms);
    if (child_owes_handoff(child)) MESSAGE_SET(spec, channel, true);
    STRINGS_SET(spec, stop_before, kept->stop_before, kept->n_stop_before);
    STRINGS_SET(spec, success_signals, kept->success_signals, kept->n_success_signals);
    g_free(spec->success_exit_codes);
    spec->n_success_exit_codes = kept->n_success_exit_codes;
    spec->success_exit_codes = copy_codes(kept->success_exit_codes, kept->n_success_exit_codes);
    return spec;
}

bool stop_settings_are_shared(const struct child_record *a, const struct child_record *b)
{
    if (child_assigned_spec(a) != child_assigned_spec(b)) return false;
    const Brood__StopSettings *first = a->assigned->stop_settings;
    const Brood__StopSettings *second = b->assigned->stop_settings;
    if (first == NULL || second == NULL) return first == second;
    return first->has_shutdown_ms == second->has_shutdown_ms &&
           first->shutdown_ms == second->shutdown_ms &&
           first->stop_delay_ms == second->stop_delay_ms;
}
