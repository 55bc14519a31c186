#include "tests/unit/controlplane/data_rig.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/data_locations.h"
#include <string.h>

const struct child_record *db(void)
{
    return state_child(state, "db");
}

void must(Brood__Command *command)
{
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
}

Brood__ChildStatus *status_of(Brood__Command *command)
{
    return command->report->report->children[0];
}

void put(const char *fields)
{
    g_autofree char *text = g_strdup_printf("{'name':'db','command':['/bin/db'],%s}", fields);
    Brood__Command *command = put_child("db", "/bin/db");
    message_free(command->put_child->spec);
    command->put_child->spec = message_of(&brood__child_spec__descriptor, text);
    spec_canonicalise(command->put_child->spec);
    must(command);
}

const char *place(void)
{
    GPtrArray *reasons = g_ptr_array_new();
    round_at(state_steady_ms(state) + 30000);
    reconciler_flush_reasons(reconciler, reasons);
    for (guint i = 0; i < reasons->len; i++)
        must(reasons->pdata[i]);
    g_ptr_array_unref(reasons);
    return db()->node != NULL ? db()->node : "nowhere";
}

void runs(void)
{
    Brood__Command *command = report(state, "db", CHILD(RUNNING), false);
    MESSAGE_SET(status_of(command), started_at, 1);
    must(command);
}

void ends(void)
{
    must(report(state, "db", CHILD(STOPPED), true));
}

void start_on_n1(const char *fields)
{
    add_node("n1", "a"), add_node("n2", "b");
    put(fields);
    ck_assert_str_eq(place(), "n1");
    runs();
}

void ck_waits(const char *words)
{
    ck_assert_str_eq(place(), "nowhere");
    ck_assert_msg(strstr(db()->reason, words) != NULL, "'%s' is not in: %s", words, db()->reason);
    ck_assert_uint_eq(count_awaiting_data(), 1);
}

void restore_from_snapshot(void)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(state);
}

Brood__Command *manifest(const char *name, const char *count, const char *fields)
{
    return apply_manifest(
        "{'application':'s','children':[{'name':'%s','command':['/bin/db'],%s%s}]}", name, count,
        fields);
}

size_t count_awaiting_data(void)
{
    size_t count = 0;
    EACH_CHILD (child, walk_children(state, NULL))
        count += child_awaits_data(child);
    return count;
}
