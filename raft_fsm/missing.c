/* missing.c — there is no such child: what may have been meant. */
#include "raft_fsm/state.h"
#include <glib.h>
#include <string.h>

#define NAMED_MAX 3

struct copies {
    const char *name;
    GString *text;
    unsigned count;
};

/* Those that `count` in a manifest makes of one name: front-0, front-1 … */
static bool add_copy(const struct child_record *child, void *data)
{
    struct copies *copies = data;
    size_t size = strlen(copies->name);

    if (strncmp(child->name, copies->name, size) != 0 || child->name[size] != '-') {
        /* In the order of names '-' comes before '.', digits and letters. */
        return false;
    }
    if (copies->count++ == NAMED_MAX) {
        g_string_append(copies->text, " …");
        return false;
    }
    g_string_append_printf(copies->text, "%s %s", copies->count == 1 ? "" : ",", child->name);
    return true;
}

bool state_no_child(const struct state *state, const char *name, const char *field,
                    struct fault *fault)
{
    g_autoptr(GString) text = g_string_new(NULL);
    struct copies copies = {.name = name, .text = text};

    if (state_node(state, name) != NULL) {
        return fault_set(fault, FAULT_NOT_FOUND, field,
                         "there is no child '%s': it is the name of a node", name);
    }
    state_each_child(state, name, add_copy, &copies);
    return fault_set(fault, FAULT_NOT_FOUND, field, "there is no child '%s'%s%s", name,
                     copies.count > 0 ? ", but there is" : "", text->str);
}
