/* snapshot_names.c — the registered names in a snapshot, in the order of their refreshes. */
#include "raft_fsm/state_internal.h"

struct kept_name {
    struct name_record *record;
    uint64_t refreshed_index;
};

static void clear_kept(void *data)
{
    name_unref(((struct kept_name *)data)->record);
}

static bool keep(const struct name_record *record, uint64_t refreshed_index, void *data)
{
    struct kept_name kept = {.record = name_ref(record), .refreshed_index = refreshed_index};
    g_array_append_val((GArray *)data, kept);
    return true;
}

GArray *snapshot_keep_names(const struct state *state)
{
    GArray *names = g_array_new(FALSE, FALSE, sizeof(struct kept_name));
    g_array_set_clear_func(names, clear_kept);
    state_each_refreshed(state, 0, keep, names);
    return names;
}

void snapshot_append_name(GByteArray *bytes, const GArray *names, guint i)
{
    const struct kept_name *kept = &g_array_index(names, struct kept_name, i);
    Brood__SnapshotRecord whole = BROOD__SNAPSHOT_RECORD__INIT;
    Brood__SnapshotName message = BROOD__SNAPSHOT_NAME__INIT;
    message.name = kept->record->name;
    message.spec = kept->record->spec;
    message.has_create_index = message.has_modify_index = message.has_refreshed_index = true;
    message.create_index = kept->record->create_index;
    message.modify_index = kept->record->modify_index;
    message.refreshed_index = kept->refreshed_index;
    whole.kind_case = BROOD__SNAPSHOT_RECORD__KIND_NAME;
    whole.name = &message;
    snapshot_append(bytes, &whole);
}

const char *snapshot_restore_name(struct state *state, const Brood__SnapshotName *message)
{
    if (message->name == NULL || message->spec == NULL || message->spec->address == NULL)
        return "a registered name is not whole";
    size_t size = brood__name_spec__get_packed_size(message->spec);
    g_autofree uint8_t *packed = g_malloc(size + 1);
    brood__name_spec__pack(message->spec, packed);
    Brood__NameSpec *spec = brood__name_spec__unpack(NULL, size, packed);
    if (spec == NULL) return "a registered name is not whole";
    struct name_record *record = name_record_new(message->name, spec);
    record->create_index = message->create_index;
    record->modify_index = message->modify_index;
    external_names_put(state->external, record, message->refreshed_index);
    return NULL;
}
