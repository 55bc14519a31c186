#include "raft_fsm/store/fit.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/rollouts.h"

struct node_load state_node_load(const struct state *state, const struct node_record *node)
{
    return (struct node_load){node, .children = state_node_child_count(state, node->name)};
}

struct node_memory *node_load_memory(const struct state *state, struct node_load *load)
{
    if (load->memory.node == NULL) load->memory = state_node_memory(state, load->node);
    return &load->memory;
}

static void node_load_free(void *load)
{
    g_slist_free(((struct node_load *)load)->arrivals);
    g_free(load);
}

GHashTable *node_loads_new(void)
{
    return g_hash_table_new_full(NULL, NULL, NULL, node_load_free);
}

struct node_load *node_loads_get(GHashTable *loads, const struct state *state,
                                 const struct node_record *node)
{
    struct node_load *load = g_hash_table_lookup(loads, node);
    if (load != NULL) return load;
    load = g_new(struct node_load, 1);
    *load = state_node_load(state, node);
    g_hash_table_insert(loads, (void *)node, load);
    return load;
}

struct fit fit_open(const struct state *state, const struct child_record *stored,
                    const struct child_record *child)
{
    struct fit fit = {state, stored, child, .children = 1,
                      .memory_bytes = child_memory_demand(child)};
    if (child->spec->constrained) fit.rules = spec_unpack(child->spec);
    if (child->spec->apart) fit.apart = state_apart_nodes(state, child->name, fit.rules);
    fit.claims = claims_survey(state, child, stored->rare->data);
    const struct step *step = state_step_in(state, LAYER_RELEASE, child->name);
    if (step != NULL && step->change->rollout->head->halt == HALT(NODES_LOST) &&
        step_is_testing(step, child->spec) && child->rare->pinned_node == NULL)
        fit.halted_by = step->change->rollout->head->id;
    return fit;
}

void fit_close(struct fit *fit)
{
    g_clear_pointer(&fit->apart, g_hash_table_unref);
    claims_survey_clear(&fit->claims);
    g_clear_pointer(&fit->rules, message_free);
}

/* The entry of apart_from that matches a present or planned child of the node, or NULL. */
static const char *find_conflict(const struct fit *fit, const struct node_load *load)
{
    if (fit->apart == NULL || fit->rules == NULL) return NULL;
    const Brood__Placement *placement = fit->rules->placement;
    for (const GSList *at = load->arrivals; at != NULL; at = at->next)
        for (size_t i = 0; at->data != fit->stored && i < placement->n_apart_from; i++)
            if (apart_names(placement->apart_from[i], at->data)) return placement->apart_from[i];
    return g_hash_table_lookup(fit->apart, load->node->name);
}

static struct refusal refuse(const char *reason, const char *subject)
{
    return (struct refusal){.reason = reason, .subject = subject};
}

struct refusal fit_refusal(const struct fit *fit, struct node_load *load)
{
    const struct child_record *child = fit->child;
    const struct node_record *node = load->node;
    const char *subject, *reason = node_refuses_child(node, child, fit->rules, &subject);
    if (reason != NULL) return refuse(reason, subject);
    if (node_is_too_old(node, child->spec->level)) return refuse(REFUSAL_OLD_AGENT, NULL);
    subject = fit->claims.taken != NULL ? g_hash_table_lookup(fit->claims.taken, node) : NULL;
    if (subject != NULL) return refuse(REFUSAL_SHARED, subject);
    if (fit->claims.homes != NULL && !g_hash_table_contains(fit->claims.homes, node))
        return refuse(REFUSAL_NO_DATA, fit->claims.path);
    reason = sidecar_refusal(fit->state, child, node);
    if (reason != NULL)
        return refuse(reason,
                      sidecar_is_tied(fit->state, child) ? child->spec->rare->follows : NULL);
    if (fit->halted_by != NULL &&
        g_strcmp0(child->node != NULL ? child->node : child->previous_node, node->name) != 0)
        return refuse("closed to the release of the paused rollout", fit->halted_by);
    if (child_has_tried(child, node->name)) return refuse("the child failed to start there", NULL);
    if (load->children + fit->children > LIMIT_NODE_CHILDREN &&
        g_strcmp0(fit->stored->node, node->name) != 0)
        return refuse("child limit reached", NULL);
    subject = find_conflict(fit, load);
    if (subject != NULL) return refuse("conflicts with apart_from", subject);
    uint64_t needed = fit->memory_bytes;
    if (needed > 0 &&
        needed > memory_free_for(*node_load_memory(fit->state, load), fit->stored, needed))
        return (struct refusal){REFUSAL_MEMORY, .lacks_memory = true};
    return (struct refusal){0};
}

/* This must cover everything that fit_refusal reads from the child. */
GBytes *fit_demands(const struct fit *fit)
{
    const struct child_record *child = fit->child;
    const Brood__ChildRare *rare = fit->stored->rare;
    if (child->spec->rare->follows != NULL || child->spec->has_state || child->spec->bound ||
        rare->data != NULL || rare->pinned_node != NULL || rare->booked_node != NULL ||
        rare->move_to != NULL || rare->n_tried_nodes > 0 || rare->n_overlaps > 0)
        return NULL;
    GString *key = g_string_new(NULL);
    g_string_printf(key, "%s %u %d %zu %" G_GUINT64_FORMAT " ", child->node, child->spec->level,
                    fit->halted_by != NULL, fit->children, fit->memory_bytes);
    const Brood__Image *image = fit->rules != NULL ? fit->rules->image : NULL;
    if (image != NULL) g_string_append_printf(key, "image %s ", image->architecture ?: "");
    if (fit->rules != NULL && fit->rules->placement != NULL) {
        size_t size;
        g_autofree uint8_t *packed = message_pack(&fit->rules->placement->base, &size);
        g_string_append_len(key, (const char *)packed, (gssize)size);
    }
    return g_string_free_to_bytes(key);
}

char *fit_describe(const struct fit *fit, struct node_load *load)
{
    struct refusal refusal = fit_refusal(fit, load);
    if (refusal.reason == NULL) return g_strdup("");
    if (refusal.subject != NULL) return g_strdup_printf("%s '%s'", refusal.reason, refusal.subject);
    if (!refusal.lacks_memory) return g_strdup(refusal.reason);
    g_autofree char *shortage = memory_shortage_text(load->memory, fit->stored, fit->memory_bytes);
    return g_strconcat(REFUSAL_MEMORY ": ", shortage, NULL);
}

bool fit_allows(const struct fit *fit, const struct node_record *node)
{
    struct node_load load = state_node_load(fit->state, node);
    return fit_refusal(fit, &load).reason == NULL;
}

const struct node_record *fit_find(struct fit *fit, const char *except, GHashTable *loads)
{
    for (struct node_cursor at = fit->refused; state_next_node(fit->state, &at);) {
        struct node_load present = {at.node, .children = at.children};
        struct node_load *planned = loads != NULL ? g_hash_table_lookup(loads, at.node) : NULL;
        fit->examined += 1;
        if (g_strcmp0(at.node->name, except) != 0 &&
            fit_refusal(fit, planned != NULL ? planned : &present).reason == NULL)
            return at.node;
        fit->refused = at;
    }
    return NULL;
}

bool child_fits_healthy_node(const struct state *state, const struct child_record *child)
{
    g_auto(fit_scope) fit = fit_open(state, child, child);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (!node_is_avoided(at.node) && fit_allows(&fit, at.node)) return true;
    return false;
}

void fit_plan(const struct fit *fit, struct node_load *load)
{
    load->children += fit->children;
    load->arrivals = g_slist_prepend(load->arrivals, (void *)fit->stored);
    if (fit->memory_bytes > 0) node_load_memory(fit->state, load)->assigned += fit->memory_bytes;
}
