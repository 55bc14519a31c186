#include "raft_fsm/store/revision.h"

#include "lib/base/message.h"
#include "raft_fsm/store/records.h"

static const Brood__EntryRule no_rule = BROOD__ENTRY_RULE__INIT;

static bool rules_equal(const Brood__EntryRule *a, const Brood__EntryRule *b)
{
    if (a == b) return true;
    if (a->count != b->count || !a->keep_count != !b->keep_count || a->n_after != b->n_after)
        return false;
    for (size_t i = 0; i < a->n_after; i++)
        if (!message_equal(&a->after[i]->base, &b->after[i]->base)) return false;
    if (a->update == NULL || b->update == NULL) return a->update == b->update;
    return message_equal(&a->update->base, &b->update->base);
}

static void rule_clear(void *data)
{
    Brood__EntryRule *rule = data;
    EACH_REPEATED (Brood__EntryRule__After, after, rule, after)
        message_free(after);
    g_free(rule->after);
    message_free(rule->update);
}

static const Brood__EntryRule *rule_share(const Brood__EntryRule *rule, const struct revision *like)
{
    if (rule == NULL || rules_equal(rule, &no_rule)) return &no_rule;
    if (like != NULL && rules_equal(rule, like->rule))
        return g_atomic_rc_box_acquire((Brood__EntryRule *)like->rule);
    Brood__EntryRule *copy = g_atomic_rc_box_new(Brood__EntryRule);
    *copy = no_rule;
    copy->name = (char *)"";
    MESSAGE_SET(copy, count, rule->count);
    MESSAGE_SET(copy, keep_count, rule->keep_count);
    if (rule->update != NULL) copy->update = message_copy(&rule->update->base);
    EACH_REPEATED (const Brood__EntryRule__After, after, rule, after)
        MESSAGE_APPEND(copy, after, message_copy(&after->base));
    return copy;
}

struct revision *revision_new(const struct spec *spec, int32_t count, const Brood__EntryRule *rule,
                              const struct revision *like)
{
    g_assert((count == COUNT_SINGLE) == (spec->service == NULL));
    struct revision *revision = g_new0(struct revision, 1);
    g_atomic_ref_count_init(&revision->references);
    revision->spec = spec_ref(spec);
    revision->count = count;
    revision->rule = rule_share(rule, like);
    return revision;
}

struct revision *revision_with_count(const struct revision *revision, int32_t count)
{
    if (revision->count == count) return revision_ref(revision);
    struct revision *scaled = revision_new(revision->spec, count, revision->rule, revision);
    scaled->release = revision->release;
    return scaled;
}

void revision_unref(struct revision *revision)
{
    if (revision == NULL || !g_atomic_int_dec_and_test(&revision->references)) return;
    if (revision->rule != &no_rule)
        g_atomic_rc_box_release_full((void *)revision->rule, rule_clear);
    spec_unref(revision->spec);
    g_free(revision);
}

void revision_set(struct revision **place, const struct revision *revision)
{
    struct revision *previous = *place;
    *place = revision != NULL ? revision_ref(revision) : NULL;
    revision_unref(previous);
}

bool revision_has_rule(const struct revision *revision, const Brood__EntryRule *rule)
{
    return rules_equal(revision->rule, rule != NULL ? rule : &no_rule);
}

bool revision_equal(const struct revision *a, const struct revision *b)
{
    return a->count == b->count && spec_equal(a->spec, b->spec) && rules_equal(a->rule, b->rule);
}

bool revision_has_update(const struct revision *revision, const Brood__UpdatePolicy *update)
{
    const Brood__UpdatePolicy *own = revision->rule->update;
    if (own == NULL || update == NULL) return own == update;
    if (revision->count == COUNT_ON_DEMAND && !own->has_max_parallel != !update->has_max_parallel)
        return false;
    return own->max_parallel == update->max_parallel && own->stable_ms == update->stable_ms &&
           own->deadline_ms == update->deadline_ms && own->on_failure == update->on_failure &&
           own->max_failures == update->max_failures && !own->start_first == !update->start_first &&
           own->canary == update->canary;
}

bool revision_has_policy_of(const struct revision *revision, const struct revision *other)
{
    return !revision->rule->keep_count == !other->rule->keep_count &&
           revision_has_update(revision, other->rule->update);
}

bool revision_starts_first(const struct revision *revision)
{
    return revision != NULL && revision->rule->update != NULL &&
           revision->rule->update->start_first &&
           revision->spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
}
