/* targets.c — ready children and agents as scrape targets, in the format of Prometheus' HTTP
 * service discovery. docs/guides/monitoring.md lists the labels. */
#include "http/api/handlers.h"
#include "http/api/log_source.h"
#include "http/render.h"
#include "http/response.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"

#include <string.h>

#define SCAN_BATCH 1000 /* records per hold of the read lock */

/* ------------------------------------------------------------------ the format */

/* Label name → value, both owned. */
static GTree *labels_new(void)
{
    return g_tree_new_full(compare_keys, NULL, g_free, g_free);
}

/* Characters that a label name cannot have become '_'. A NULL value adds nothing. */
static void labels_set(GTree *labels, const char *prefix, const char *key, const char *value)
{
    if (value == NULL) return;
    char *name = g_strconcat("__meta_brood_", prefix, key, NULL);
    g_strcanon(name, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS, '_');
    g_tree_insert(labels, name, g_strdup(value));
}

static void labels_set_node(GTree *labels, const struct node_record *node)
{
    labels_set(labels, "", "node", node->name);
    EACH_REPEATED (const Brood__StringEntry, label, node->registration, labels) {
        labels_set(labels, "node_label_", label->key, label->value);
    }
}

/* `out` is a JSON array without its closing bracket. */
static void append_target(GString *out, const char *address, GTree *labels)
{
    message_autofree Brood__TargetGroup *group = message_new(&brood__target_group__descriptor);
    MESSAGE_APPEND(group, targets, g_strdup(address));
    EACH_TREE_KEY (const char, name, labels) {
        Brood__StringEntry *entry = message_new(&brood__string_entry__descriptor);
        entry->key = g_strdup(name);
        entry->value = g_strdup(g_tree_lookup(labels, name));
        MESSAGE_APPEND(group, labels, entry);
    }
    g_autofree char *text = json_encode_text(&group->base, NULL);
    if (out->len > 1) g_string_append_c(out, ',');
    g_string_append(out, text);
}

static void respond(struct request *request, GString *out)
{
    g_string_append_c(out, ']');
    response_json(request, MHD_HTTP_OK, g_string_free(out, FALSE));
}

/* ------------------------------------------------------------------ children */

struct scan {
    const struct state *state;
    const Brood__Token *token;
    const char *supervisor, *service, *group; /* NULL: any */
    GArray *found;                            /* struct child_view */
    size_t scanned;
    char *after; /* where the next batch begins; NULL after the last one */
};

static bool is_target(const struct scan *scan, const struct child_record *child)
{
    return child->state == BROOD__CHILD_STATE__RUNNING && child->ready && child->port_count > 0 &&
           (scan->supervisor == NULL || strcmp(child->spec->supervisor, scan->supervisor) == 0) &&
           (scan->service == NULL || g_strcmp0(child->spec->service, scan->service) == 0) &&
           (scan->group == NULL || child_in_group(child, scan->group)) &&
           access_child(scan->token, BROOD__RULE__RIGHT__METRICS, child, NULL);
}

static bool scan_child(const struct child_record *child, struct scan *scan)
{
    if (is_target(scan, child)) {
        struct child_view view = child_view_acquire(scan->state, child);
        g_array_append_val(scan->found, view);
    }
    if (++scan->scanned % SCAN_BATCH != 0) return true;
    scan->after = g_strdup(child->name);
    return false;
}

static GTree *labels_of_child(const struct child_view *view)
{
    GTree *labels = labels_new();
    message_autofree Brood__ChildSpec *spec = spec_unpack(view->child->spec);
    g_autoptr(GPtrArray) groups = child_groups(view->child);
    g_autoptr(GString) joined = g_string_new(",");
    for (guint i = 0; i < groups->len; i++)
        g_string_append_printf(joined, "%s,", (const char *)groups->pdata[i]);
    labels_set(labels, "", "child", view->child->name);
    labels_set(labels, "", "supervisor", view->child->spec->supervisor);
    labels_set(labels, "", "service", view->child->spec->service);
    labels_set(labels, "", "groups", groups->len > 0 ? joined->str : NULL);
    for (size_t i = 0; i < spec->n_meta; i++)
        labels_set(labels, "meta_", spec->meta[i]->key, spec->meta[i]->value);
    labels_set_node(labels, view->node);
    return labels;
}

/* One target for each port, or for the one with the label `port`. */
static void append_child(GString *out, const struct child_view *view, const char *port)
{
    const char *host = view->node != NULL ? view->node->registration->address : NULL;
    if (host == NULL || *host == '\0') return;
    bool needs_brackets = strchr(host, ':') != NULL && *host != '[';
    g_autoptr(GTree) labels = labels_of_child(view);
    for (size_t i = 0; i < view->child->port_count; i++) {
        if (port != NULL && strcmp(view->child->ports[i].label, port) != 0) continue;
        g_autofree char *address = g_strdup_printf(needs_brackets ? "[%s]:%u" : "%s:%u", host,
                                                   view->child->ports[i].number);
        labels_set(labels, "", "port", view->child->ports[i].label);
        append_target(out, address, labels);
    }
}

/* A filter that matches nothing is no error: after an error, Prometheus keeps its old targets. */
void targets_children(struct request *request)
{
    GString *out = g_string_new("[");
    struct scan scan = {.token = request->caller.rules,
                        .supervisor = request_parameter(request, "supervisor"),
                        .service = request_parameter(request, "service"),
                        .group = request_parameter(request, "group")};
    uint64_t index = request_revision(request);
    do {
        g_autofree char *after = g_steal_pointer(&scan.after);
        g_autoptr(GArray) found = scan.found = child_views_new();
        scan.state = request_read_lock(request);
        EACH_CHILD (child, walk_children(scan.state, after))
            if (!scan_child(child, &scan)) break;
        request_read_unlock(request);
        for (guint i = 0; i < found->len; i++)
            append_child(out, &g_array_index(found, struct child_view, i),
                         request_parameter(request, "port"));
    } while (scan.after != NULL);
    request->shown_index = index; /* later changes may be missing from the first batches */
    respond(request, out);
}

/* ------------------------------------------------------------------ agents */

void targets_agents(struct request *request)
{
    g_autoptr(GPtrArray) nodes = g_ptr_array_new_with_free_func((GDestroyNotify)node_unref);
    EACH_NODE (node, request_read_lock(request), NULL)
        if (!node_is_gone(node) && node_has_agent(node)) g_ptr_array_add(nodes, node_ref(node));
    request_read_unlock(request);
    GString *out = g_string_new("[");
    EACH_POINTER (const struct node_record, node, nodes) {
        g_autoptr(GTree) labels = labels_new();
        labels_set_node(labels, node);
        append_target(out, node->registration->http, labels);
    }
    respond(request, out);
}
