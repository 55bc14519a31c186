/* targets.c — ready children and agents as scrape targets, in the format of Prometheus' HTTP
 * service discovery. docs/guides/monitoring.md lists the labels. */
#include "http/agents/agent_calls.h"
#include "http/api/handlers.h"
#include "http/core/render.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec_checks.h"
#include "raft_fsm/store/applications.h"

#include <string.h>

struct scan {
    const Brood__Token *token;
    const char *application, *service, *group, *port; /* NULL: any */
    char *after;                                      /* where the next batch begins */
    GArray *found;    /* struct child_view; that of an agent has no child */
    guint written;    /* of these */
    bool has_targets; /* whether any has been written */
};

static void scan_free(void *data)
{
    struct scan *scan = data;
    g_array_unref(scan->found);
    g_free(scan->after);
    g_free(scan);
}

static struct scan *scan_begin(struct request *request)
{
    struct scan *scan = g_new0(struct scan, 1);
    scan->found = child_views_new();
    request_set_data(request, scan, scan_free);
    return scan;
}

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

static void append_target(GString *out, struct scan *scan, const char *address, GTree *labels)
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
    g_string_append_c(out, scan->has_targets ? ',' : '[');
    scan->has_targets = true;
    g_string_append(out, text);
}

/* ------------------------------------------------------------------ children */

static bool has_port(const struct child_record *child, const char *label)
{
    for (size_t i = 0; i < child->port_count; i++)
        if (label == NULL || strcmp(child->ports[i].label, label) == 0) return true;
    return false;
}

static bool is_target(const struct scan *scan, const struct child_record *child)
{
    return child->state == BROOD__CHILD_STATE__RUNNING && child->ready &&
           has_port(child, scan->port) &&
           (scan->application == NULL ||
            strcmp(child_application(child), scan->application) == 0) &&
           (scan->service == NULL || g_strcmp0(child->spec->service, scan->service) == 0) &&
           (scan->group == NULL || child_in_group(child, scan->group)) &&
           access_child(scan->token, BROOD__RULE__RIGHT__METRICS, child, NULL);
}

static bool scan_children(struct request *request)
{
    struct scan *scan = request->data;
    g_autofree char *after = g_steal_pointer(&scan->after);
    size_t scanned = 0;
    const struct state *state = request_read_lock_again(request);
    EACH_CHILD (child, walk_children(state, after)) {
        if (is_target(scan, child)) {
            struct child_view view = child_view_acquire(state, child);
            g_array_append_val(scan->found, view);
        }
        scanned++;
        if (scanned < SLICES_STEP_RECORDS) continue;
        scan->after = g_strdup(child->name);
        break;
    }
    request_read_unlock(request);
    return scan->after != NULL;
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
    const char *application = child_application(view->child);
    labels_set(labels, "", "application", application);
    labels_set(labels, "", "service", view->child->spec->service);
    labels_set(labels, "", "groups", groups->len > 0 ? joined->str : NULL);
    for (size_t i = 0; i < spec->n_meta; i++)
        labels_set(labels, "meta_", spec->meta[i]->key, spec->meta[i]->value);
    labels_set_node(labels, view->node);
    return labels;
}

/* One target for each published port, or for the one with the label `port`. */
static void append_child(GString *out, struct scan *scan, const struct child_view *view)
{
    const char *port = scan->port;
    const char *host = view->node != NULL ? view->node->registration->address : NULL;
    if (host == NULL || *host == '\0') return;
    bool needs_brackets = strchr(host, ':') != NULL && *host != '[';
    g_autoptr(GTree) labels = labels_of_child(view);
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(view->child));
    for (size_t i = 0; i < view->child->port_count; i++) {
        if (spec_port_is_local(spec, view->child->ports[i].label)) continue;
        if (port != NULL && strcmp(view->child->ports[i].label, port) != 0) continue;
        g_autofree char *address = g_strdup_printf(needs_brackets ? "[%s]:%u" : "%s:%u", host,
                                                   view->child->ports[i].number);
        labels_set(labels, "", "port", view->child->ports[i].label);
        append_target(out, scan, address, labels);
    }
}

/* ------------------------------------------------------------------ the responses */

static bool write_next(struct request *request, GString *out)
{
    struct scan *scan = request->data;
    if (scan->written == scan->found->len) {
        g_string_append(out, scan->has_targets ? "]" : "[]");
        return false;
    }
    struct child_view *view = &g_array_index(scan->found, struct child_view, scan->written);
    if (view->child != NULL) {
        append_child(out, scan, view);
    } else {
        g_autoptr(GTree) labels = labels_new();
        labels_set_node(labels, view->node);
        append_target(out, scan, view->node->registration->http, labels);
    }
    child_view_clear(view);
    scan->written++;
    return true;
}

static void respond(struct request *request)
{
    slices_respond(request, "application/json", write_next);
}

/* A filter that matches nothing is no error: after an error, Prometheus keeps its old targets. */
void targets_children(struct request *request)
{
    struct scan *scan = scan_begin(request);
    scan->token = request->caller.rules;
    scan->application = request_parameter(request, "application");
    scan->service = request_parameter(request, "service");
    scan->group = request_parameter(request, "group");
    scan->port = request_parameter(request, "port");
    request->response.shown_index = request_state_index(request);
    slices_run(request, scan_children, respond);
}

void targets_agents(struct request *request)
{
    struct scan *scan = scan_begin(request);
    EACH_NODE (node, request_read_lock(request), NULL) {
        if (node_is_gone(node) || !node_has_agent(node)) continue;
        struct child_view view = {.node = node_ref(node)};
        g_array_append_val(scan->found, view);
    }
    request_read_unlock(request);
    respond(request);
}
