/* node_record.c — a node as it is stored: made, copied, told of its registration, freed. */
#include "model/limits.h"
#include "raft_fsm/records.h"
#include <string.h>

struct node_record *node_new(const char *name)
{
    struct node_record *node = g_new0(struct node_record, 1);
    g_atomic_ref_count_init(&node->references);
    node->name = g_strdup(name);
    node->reason = g_strdup("");
    node->eligible = true;
    node->weight = 1;
    return node;
}

static void node_clear_labels(struct node_record *node)
{
    for (size_t i = 0; i < node->label_count; i++) {
        g_free(node->labels[i]->key);
        g_free(node->labels[i]->value);
        g_free(node->labels[i]);
    }
    g_free(node->labels);
    node->labels = NULL;
    node->label_count = 0;
}

static int compare_labels(const void *a, const void *b)
{
    return strcmp((*(Brood__StringEntry *const *)a)->key, (*(Brood__StringEntry *const *)b)->key);
}

void node_set_labels(struct node_record *node, Brood__StringEntry *const *labels, size_t count)
{
    Brood__StringEntry **copies = count > 0 ? g_new0(Brood__StringEntry *, count) : NULL;
    for (size_t i = 0; i < count; i++) {
        copies[i] = g_new(Brood__StringEntry, 1);
        brood__string_entry__init(copies[i]);
        copies[i]->key = g_strdup(labels[i]->key);
        copies[i]->value = g_strdup(labels[i]->value);
    }
    if (count > 1) qsort(copies, count, sizeof *copies, compare_labels);
    node_clear_labels(node);
    node->labels = copies;
    node->label_count = count;
}

/* An agent repeats its labels whenever it registers: what somebody has set since is newer. */
static void take_agent_labels(struct node_record *node, Brood__StringEntry *const *labels,
                              size_t count)
{
    g_autoptr(GString) said = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(said, "%s=%s\n", labels[i]->key, labels[i]->value);
    if (g_strcmp0(said->str, node->agent_labels) == 0) return;
    string_set(&node->agent_labels, said->str);
    node_set_labels(node, labels, count);
}

struct node_record *node_copy(const struct node_record *node)
{
    struct node_record *copy =
        record_copy_part(node, offsetof(struct node_record, name), sizeof *node, sizeof *node);
    g_atomic_ref_count_init(&copy->references);
    copy->name = g_strdup(node->name);
    copy->id = g_strdup(node->id);
    copy->address = g_strdup(node->address);
    copy->http = g_strdup(node->http);
    copy->boot_id = g_strdup(node->boot_id);
    copy->machine = g_strdup(node->machine);
    copy->instance = g_strdup(node->instance);
    copy->version = g_strdup(node->version);
    copy->reason = g_strdup(node->reason);
    copy->aside_reason = g_strdup(node->aside_reason);
    copy->agent_labels = g_strdup(node->agent_labels);
    copy->labels = NULL;
    copy->label_count = 0;
    node_set_labels(copy, node->labels, node->label_count);
    return copy;
}

void node_take_registration(struct node_record *node, const Brood__AgentRegistration *registration)
{
    string_set(&node->id, registration->id);
    string_set(&node->boot_id, registration->boot_id);
    string_set(&node->machine, registration->machine);
    string_set(&node->instance, registration->instance);
    string_set(&node->address, registration->address);
    string_set(&node->http, registration->http);
    string_set(&node->version, registration->version);
    node->containment = registration->containment;
    node->weight = CLAMP(registration->weight, 1, LIMIT_NODE_WEIGHT);
    take_agent_labels(node, registration->labels, registration->n_labels);
}

struct node_record *node_ref(const struct node_record *node)
{
    struct node_record *mutable = (struct node_record *)node;
    g_atomic_int_inc(&mutable->references);
    return mutable;
}

void node_unref(struct node_record *node)
{
    if (node == NULL || !g_atomic_int_dec_and_test(&node->references)) return;
    node_clear_labels(node);
    g_free(node->name);
    g_free(node->id);
    g_free(node->address);
    g_free(node->http);
    g_free(node->boot_id);
    g_free(node->machine);
    g_free(node->instance);
    g_free(node->version);
    g_free(node->aside_reason);
    g_free(node->agent_labels);
    g_free(node->reason);
    g_free(node);
}
