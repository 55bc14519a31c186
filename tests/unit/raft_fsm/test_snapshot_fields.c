/* No field can be forgotten in a snapshot. The states that the other suites reach are written,
 * restored, and compared with the original member by member (state_values.h). This suite runs last,
 * and checks that those states were varied enough for any omission to show. It therefore passes
 * only when the whole program runs. */
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/unit/raft_fsm/build.h"
#include "tests/unit/raft_fsm/state_values.h"
#include <sys/mman.h>

#define FIELDS_MAX 4096
/* To limit the time, a state is not checked beyond this many commands or events. */
#define SMALL_STATE 60

/* Shared with the processes that Check forks for the tests, which run one at a time. */
static struct {
    struct {
        uint64_t first;
        bool was_seen, has_varied;
    } members[FIELDS_MAX]; /* by position in state_field_names */
    struct written_field {
        const ProtobufCMessageDescriptor *type;
        const ProtobufCFieldDescriptor *field;
        bool was_written, omission_was_detected;
    } fields[FIELDS_MAX];
} *coverage;
static GHashTable *written_fields; /* field descriptor → its entry in coverage->fields */

static void register_fields(const ProtobufCMessageDescriptor *type)
{
    EACH_IN (const ProtobufCFieldDescriptor, field, type->fields, type->n_fields) {
        if (g_hash_table_contains(written_fields, field)) return;
        g_assert(g_hash_table_size(written_fields) < FIELDS_MAX);
        struct written_field *entry = &coverage->fields[g_hash_table_size(written_fields)];
        *entry = (struct written_field){.type = type, .field = field};
        g_hash_table_insert(written_fields, (void *)field, entry);
        /* A description is only in snapshot files, and is not part of the state. */
        if (field->descriptor == &brood__snapshot_description__descriptor)
            entry->omission_was_detected = true;
        else if (field->type == PROTOBUF_C_TYPE_MESSAGE) register_fields(field->descriptor);
    }
}

/* ---------------------------------------------------------------- omitting a field */

static bool is_oneof(const ProtobufCFieldDescriptor *field)
{
    return (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

/* Whether the field differs from that of a new message. */
static bool is_set(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    static const ProtobufCBinaryData zeros;
    if (is_oneof(field))
        return G_STRUCT_MEMBER(uint32_t, message, field->quantifier_offset) == field->id;
    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return G_STRUCT_MEMBER(size_t, message, field->quantifier_offset) > 0;
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return g_strcmp0(G_STRUCT_MEMBER(char *, message, field->offset), field->default_value) !=
               0;
    const void *usual = field->default_value != NULL ? field->default_value : &zeros;
    return memcmp(G_STRUCT_MEMBER_P(message, field->offset), usual, message_value_size(field)) != 0;
}

static void swap_bytes(void *a, void *b, size_t offset, size_t size)
{
    g_autofree void *saved = g_memdup2((char *)a + offset, size);
    memcpy((char *)a + offset, (char *)b + offset, size);
    memcpy((char *)b + offset, saved, size);
}

/* Moves the value into a new message, which frees it. */
static void unset(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    message_autofree ProtobufCMessage *blank = message_new(message->descriptor);
    bool is_repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
    swap_bytes(message, blank, field->offset,
               is_repeated ? sizeof(void *) : message_value_size(field));
    if (field->quantifier_offset != 0)
        swap_bytes(message, blank, field->quantifier_offset,
                   is_repeated ? sizeof(size_t) : sizeof(protobuf_c_boolean));
}

static bool is_empty_string(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    return field->type == PROTOBUF_C_TYPE_STRING && field->label != PROTOBUF_C_LABEL_REPEATED &&
           g_strcmp0(G_STRUCT_MEMBER(char *, message, field->offset), "") == 0;
}

/* Unsets `omitted` at any depth, and adds the other fields that are set to `found`, which maps each
 * to whether it has had a value other than the empty string. */
static void filter_message(ProtobufCMessage *message, const ProtobufCFieldDescriptor *omitted,
                           GHashTable *found)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    EACH_IN (const ProtobufCFieldDescriptor, field, type->fields, type->n_fields) {
        if (!is_set(message, field)) continue;
        if (field == omitted) {
            unset(message, field);
            continue;
        }
        if (found != NULL && !g_hash_table_lookup(found, field))
            g_hash_table_insert(found, (void *)field,
                                GINT_TO_POINTER(!is_empty_string(message, field)));
        if (field->type != PROTOBUF_C_TYPE_MESSAGE) continue;
        void *member = G_STRUCT_MEMBER(void *, message, field->offset);
        if (field->label != PROTOBUF_C_LABEL_REPEATED) {
            filter_message(member, omitted, found);
            continue;
        }
        for (size_t i = 0; i < G_STRUCT_MEMBER(size_t, message, field->quantifier_offset); i++)
            filter_message(((ProtobufCMessage **)member)[i], omitted, found);
    }
}

/* Returns what a writer would have written that forgets `omitted`. That and `found` may be NULL. */
static GByteArray *filter_snapshot(const GByteArray *bytes, const ProtobufCFieldDescriptor *omitted,
                                   GHashTable *found)
{
    GByteArray *filtered = g_byte_array_new();
    for (size_t at = 0; at < bytes->len;) {
        size_t size = (size_t)little_endian_get(bytes->data + at, 4);
        message_autofree Brood__SnapshotRecord *record =
            brood__snapshot_record__unpack(NULL, size, bytes->data + at + 4);
        filter_message(&record->base, omitted, found);
        if (record->kind_case != BROOD__SNAPSHOT_RECORD__KIND__NOT_SET)
            snapshot_append_as(filtered, record->kind_case, record->header);
        at += 4 + size;
    }
    return filtered;
}

/* ---------------------------------------------------------------- checking one state */

/* Returns how the state in `bytes` differs from `original`, for g_free; or NULL. */
static char *restore_difference(const GByteArray *bytes, const GArray *original)
{
    g_autoptr(GError) error = NULL;
    struct state *restored = snapshot_restore(bytes->data, bytes->len, &error);
    if (restored == NULL) return g_strdup(error->message);
    g_autoptr(GArray) values = state_values(restored);
    state_free(restored);
    return g_strdup(state_values_difference(original, values));
}

static void ck_restores(const GByteArray *bytes, const GArray *original)
{
    g_autofree char *difference = restore_difference(bytes, original);
    ck_assert_msg(difference == NULL, "the state differs after a snapshot: %s", difference);
}

static void try_omissions(const GByteArray *bytes, const GArray *original)
{
    g_autoptr(GHashTable) found = g_hash_table_new(NULL, NULL);
    g_autoptr(GByteArray) complete = filter_snapshot(bytes, NULL, found);
    ck_assert(complete->len == bytes->len && memcmp(complete->data, bytes->data, bytes->len) == 0);
    g_autoptr(GList) fields = g_hash_table_get_keys(found);
    EACH_LINKED (const ProtobufCFieldDescriptor, field, fields) {
        struct written_field *entry = g_hash_table_lookup(written_fields, field);
        /* Most states have empty strings whose omission does not show. Trying them again in every
         * state would take most of this program's time. */
        bool is_worth_trying = !entry->was_written || g_hash_table_lookup(found, field) != NULL;
        entry->was_written = true;
        if (entry->omission_was_detected || !is_worth_trying) continue;
        g_autoptr(GByteArray) incomplete = filter_snapshot(bytes, field, NULL);
        g_autofree char *difference = restore_difference(incomplete, original);
        entry->omission_was_detected = difference != NULL;
    }
}

static void record_values(const GArray *values)
{
    for (guint i = 0; i < values->len; i++) {
        const struct state_value *value = &g_array_index(values, struct state_value, i);
        if (!coverage->members[value->field].was_seen)
            coverage->members[value->field].first = value->number;
        coverage->members[value->field].was_seen = true;
        if (value->is_struct || value->number != coverage->members[value->field].first)
            coverage->members[value->field].has_varied = true;
    }
}

void ck_snapshot_is_complete(const struct state *state)
{
    g_autoptr(GArray) values = state_values(state);
    g_autoptr(GByteArray) bytes = bytes_of(state);
    ck_restores(bytes, values);
}

/* Random states do not count towards the coverage, which would otherwise change with their
 * generator. */
static void check_and_count(const struct state *state)
{
    g_autoptr(GArray) values = state_values(state);
    record_values(values);
    if (state->format > STATE_FORMAT) return; /* a test of upgrades: it cannot be restored */
    g_autoptr(GByteArray) bytes = bytes_of(state);
    ck_restores(bytes, values);
    try_omissions(bytes, values);
}

static void check_if_small(const struct state *state)
{
    uint64_t commands = state->index - state->era.index;
    if (commands <= SMALL_STATE && events_end_position(state->events) <= SMALL_STATE)
        check_and_count(state);
}

/* ---------------------------------------------------------------- the tests */

static void apply_entry(struct state *state, Brood__Command *command, uint64_t proposer)
{
    size_t size = entry_size(command);
    g_autofree uint8_t *entry = g_malloc(size);
    entry_pack(command, proposer, state_index(state) + 1, entry);
    message_free(command);
    struct apply_result result;
    ck_assert(state_apply_entry(state, entry, size, &result));
    ck_assert_msg(result.fault.code == FAULT_NONE, "%s", result.fault.detail);
    apply_result_clear(&result);
    check_and_count(state);
}

/* A worker that has been restarted, and has files. */
static void add_sleeper(struct state *state)
{
    g_autofree char *name = key_name("web", "a");
    apply_entry(state,
                apply_manifest("{'children':[{'name':'web','count':'on_demand','command':['/w'],"
                               "'files':'disposable'}]}"),
                8);
    for (int run = 0; run < 2; run++) {
        apply_entry(state, key_request("a", false), 8);
        apply_entry(state, assign(state, name, "n1"), 8);
        Brood__Command *command = report(state, name, BROOD__CHILD_STATE__COMPLETED, true);
        Brood__ChildStatus *status = command->report->report->children[0];
        MESSAGE_SET(status, incarnation, 2);
        MESSAGE_SET(status, started_at, 900);
        MESSAGE_SET(status, keeps_files, true);
        apply_entry(state, command, 8);
    }
}

/* A child whose second revision keeps running while the artifact of its third is fetched. */
static void add_prefetch(struct state *state)
{
    g_autofree char *sum = g_strnfill(64, 'a');
    apply_entry(state, put_blob(sum, state_index(state)), 8);
    apply_entry(state, put_child("cache", "/first"), 8);
    run_child(state, "cache", "n1");
    apply_entry(state, with_blob(put_child("cache", "/third"), sum), 8);
}

/* Extend this test if one of the next two names a field that no other test has a reason to set. */
START_TEST(values_that_no_other_suite_sets_are_restored)
{
    struct state *state = state_new();
    apply_entry(
        state,
        put_settings("{'cluster_name':'shop','kill_budget_ms':1234,'node_retention_ms':7200000}"),
        9);
    Brood__Command *command =
        apply_manifest("{'message':'first','children':[{'name':'db','command':['/bin/db']}]}");
    command->apply_manifest->release->by = g_strdup("alice");
    command->idempotency_key = g_strdup("once");
    apply_entry(state, command, 8);
    command = put_settings("{'settings':{'snapshot_dir':'/mnt'}}");
    MESSAGE_SET(command->put_cluster, backup_at, 5000);
    MESSAGE_SET(command, steady_ms, 5000);
    apply_entry(state, command, 7);
    command = put_name("notifier", "10.0.0.1", 1000);
    command->put_name->spec->notifier_error = g_strdup("refused");
    apply_entry(state, command, 8);

    run_child(state, "api", "n1");
    add_sleeper(state);
    add_prefetch(state);
    for (int i = 0; i < 2; i++) { /* the second value is pending */
        apply_entry(
            state,
            apply_manifest("{'children':[{'name':'vault','command':['x'],'secrets':{'KEY':'%d'}}]}",
                           i),
            8);
        if (i == 0) apply_entry(state, assign(state, "vault", "n1"), 8);
    }
    for (int i = 0; i < 2; i++) /* the second release lists "kept" without changing it */
        apply_entry(state,
                    apply_manifest("{'application':'idle','children':["
                                   "{'name':'kept','command':['x'],'count':0},"
                                   "{'name':'new','command':['%d'],'count':0}]}",
                                   i),
                    8);
    command = report(state, "api", BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    MESSAGE_SET(status, ready, true);
    status->last_exit =
        message_of(&brood__last_exit__descriptor, "{'signal':'SIGKILL','oom':true}");
    for (uint32_t number = 80; number < 82; number++) {
        Brood__PortEntry *port = message_new(&brood__port_entry__descriptor);
        port->key = g_strdup_printf("port%u", number);
        port->value = number;
        MESSAGE_APPEND(status, ports, port);
    }
    apply_entry(state, command, 8);
    command = node_change("n1", BROOD__NODE_CHANGE__KIND__PATCH);
    message_free(command->node_change->patch);
    command->node_change->patch = message_of(&brood__node_patch__descriptor, "{'eligible':false}");
    apply_entry(state, command, 8);

    for (int i = 0; i < LIMIT_EVENTS; i++) /* the first events leave the ring */
        state_add_event(state, BROOD__EVENT__TOPIC__NODE, "updated", "n1", -1, -1, "");
    check_and_count(state);
    state_free(state);
}
END_TEST

START_TEST(a_deferred_release_is_restored)
{
    struct state *state = state_new();
    apply_entry(
        state,
        apply_manifest("{'manifests':[{'children':[{'name':'a','command':['x'],'count':%d}]},"
                       "{'children':[{'name':'b','command':['x']}]}]}",
                       LIMIT_COMMAND_CHILDREN),
        8);
    ck_assert_ptr_null(state_child(state, "b"));
    state_free(state);
}
END_TEST

/* A member that always has the same value would be equal even if it were not restored. */
START_TEST(every_member_of_the_state_has_had_two_values)
{
    g_autoptr(GString) constant = g_string_new(NULL);
    for (size_t i = 0; state_field_names[i] != NULL; i++)
        if (!coverage->members[i].has_varied)
            g_string_append_printf(constant, " %s", state_field_names[i]);
    ck_assert_msg(constant->len == 0, "no test in this directory changes:%.1000s", constant->str);
}
END_TEST

START_TEST(omitting_any_field_of_a_snapshot_is_detected)
{
    g_autoptr(GString) missed = g_string_new(NULL);
    EACH_IN (const struct written_field, entry, coverage->fields,
             g_hash_table_size(written_fields)) {
        /* Other messages are shared with the API, and have fields that are never stored. */
        bool is_stored = entry->was_written || strstr(entry->type->name, ".Snapshot") != NULL;
        if (is_stored && !entry->omission_was_detected)
            g_string_append_printf(missed, " %s.%s%s", entry->type->short_name, entry->field->name,
                                   entry->was_written ? "" : " (never set)");
    }
    ck_assert_msg(missed->len == 0, "these could be omitted unnoticed:%.1000s", missed->str);
}
END_TEST

Suite *suite_snapshot_fields(void)
{
    coverage =
        mmap(NULL, sizeof *coverage, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    g_assert(coverage != MAP_FAILED);
    written_fields = g_hash_table_new(NULL, NULL);
    register_fields(&brood__snapshot_record__descriptor);
    after_apply = check_if_small;

    Suite *suite = suite_create("snapshot_fields");
    TCase *tests = tcase_create("snapshot_fields");
    tcase_set_timeout(tests, 120);
    tcase_add_test(tests, values_that_no_other_suite_sets_are_restored);
    tcase_add_test(tests, a_deferred_release_is_restored);
    tcase_add_test(tests, every_member_of_the_state_has_had_two_values);
    tcase_add_test(tests, omitting_any_field_of_a_snapshot_is_detected);
    suite_add_tcase(suite, tests);
    return suite;
}
