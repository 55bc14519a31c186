#include "tests/unit/raft_fsm/state_values.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include <check.h>

static void add_value(GArray *values, size_t field, uint64_t number, bool is_struct)
{
    struct state_value value = {field, number, is_struct};
    g_array_append_val(values, value);
}

/* The vocabulary of the generated code. */
#define NUMBER(number) add_value(values, field, (uint64_t)(number), false)
#define STRUCT() add_value(values, field, 1, true)
#define BYTES(bytes, size) NUMBER(hash_bytes(HASH_INIT, bytes, size))
#define VISIT(kind, pointer) visit_##kind(values, field, pointer)
#define NO_RULE() ck_abort_msg("%s needs a rule in state_fields.py", state_field_names[field])

static void visit_text(GArray *values, size_t field, const char *text)
{
    NUMBER(text != NULL ? hash_string(HASH_INIT, text) : 0);
}

static void visit_message(GArray *values, size_t field, const void *message)
{
    if (message == NULL) {
        NUMBER(0);
        return;
    }
    size_t size;
    g_autofree uint8_t *bytes = message_pack(message, &size);
    BYTES(bytes, size);
}

#include "raft_fsm/store/workloads_internal.h"
#include "tests/unit/raft_fsm/state_fields.inc"

GArray *state_values(const struct state *state)
{
    GArray *values = g_array_new(FALSE, FALSE, sizeof(struct state_value));
    visit_state(values, 0, state);
    return g_array_remove_index(values, 0); /* the state itself is not a member */
}

const char *state_values_difference(const GArray *a, const GArray *b)
{
    if (a->len < b->len) return state_values_difference(b, a);
    const struct state_value *longer = (void *)a->data, *shorter = (void *)b->data;
    for (guint i = 0; i < a->len; i++)
        if (i == b->len || longer[i].field != shorter[i].field ||
            longer[i].number != shorter[i].number)
            return state_field_names[longer[i].field];
    return NULL;
}
