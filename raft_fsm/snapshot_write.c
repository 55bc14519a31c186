/* snapshot_write.c — a snapshot's records in their order, as many at a time as are asked for. */
#include "raft_fsm/snapshot_internal.h"

enum part {
    PART_HEADER,
    PART_SUPERVISORS,
    PART_NODES,
    PART_CHILDREN,
    PART_NAMES,
    PART_EVENTS,
    PART_PROPOSERS,
    PART_IDEMPOTENCY,
    PARTS
};

static size_t part_count(const struct snapshot *snapshot, unsigned part)
{
    switch ((enum part)part) {
    case PART_HEADER: return 1;
    case PART_SUPERVISORS: return snapshot->supervisors->len;
    case PART_NODES: return snapshot->nodes->len;
    case PART_CHILDREN: return child_index_count(snapshot->children);
    case PART_NAMES: return snapshot->names->len;
    case PART_EVENTS: return snapshot->events->len;
    case PART_PROPOSERS: return snapshot->proposers->len;
    case PART_IDEMPOTENCY: return snapshot->idempotency->len;
    case PARTS: break;
    }
    return 0;
}

static void append_event(GByteArray *bytes, const struct event *event)
{
    Brood__SnapshotRecord whole = BROOD__SNAPSHOT_RECORD__INIT;
    Brood__Event message;
    event_to_message(event, &message);
    whole.kind_case = BROOD__SNAPSHOT_RECORD__KIND_EVENT;
    whole.event = &message;
    snapshot_append(bytes, &whole);
}

static void append_proposer(GByteArray *bytes, const struct proposer *proposer)
{
    Brood__SnapshotRecord whole = BROOD__SNAPSHOT_RECORD__INIT;
    Brood__SnapshotProposer message = BROOD__SNAPSHOT_PROPOSER__INIT;
    message.has_session = message.has_sequence = message.has_revision = true;
    message.session = proposer->session;
    message.sequence = proposer->sequence;
    message.revision = proposer->revision;
    whole.kind_case = BROOD__SNAPSHOT_RECORD__KIND_PROPOSER;
    whole.proposer = &message;
    snapshot_append(bytes, &whole);
}

struct run {
    struct snapshot_place *place;
    GByteArray *bytes;
    size_t enough;
};

static bool visit_child(const struct child_record *child, void *data)
{
    struct run *run = data;
    snapshot_append_child(run->bytes, child);
    run->place->child = child->name;
    run->place->record += 1;
    return run->bytes->len < run->enough;
}

/* One record, or as many children as are wanted. */
static void append_next(const struct snapshot *snapshot, struct run *run)
{
    Brood__SnapshotRecord whole = BROOD__SNAPSHOT_RECORD__INIT;
    guint at = (guint)run->place->record;
    switch ((enum part)run->place->part) {
    case PART_HEADER:
        whole.kind_case = BROOD__SNAPSHOT_RECORD__KIND_HEADER;
        whole.header = (Brood__SnapshotHeader *)&snapshot->header;
        snapshot_append(run->bytes, &whole);
        break;
    case PART_SUPERVISORS:
        snapshot_append_supervisor(run->bytes, g_ptr_array_index(snapshot->supervisors, at));
        break;
    case PART_NODES:
        snapshot_append_node(run->bytes, &g_array_index(snapshot->nodes, struct kept_node, at));
        break;
    case PART_CHILDREN:
        child_index_each(snapshot->children, run->place->child, visit_child, run);
        return; /* it has counted them */
    case PART_NAMES: snapshot_append_name(run->bytes, snapshot->names, at); break;
    case PART_EVENTS: append_event(run->bytes, g_ptr_array_index(snapshot->events, at)); break;
    case PART_PROPOSERS:
        append_proposer(run->bytes, &g_array_index(snapshot->proposers, struct proposer, at));
        break;
    case PART_IDEMPOTENCY:
        whole.kind_case = BROOD__SNAPSHOT_RECORD__KIND_IDEMPOTENCY;
        whole.idempotency = g_ptr_array_index(snapshot->idempotency, at);
        snapshot_append(run->bytes, &whole);
        break;
    case PARTS: g_assert_not_reached();
    }
    run->place->record += 1;
}

bool snapshot_write(const struct snapshot *snapshot, struct snapshot_place *place,
                    GByteArray *bytes, size_t enough)
{
    struct run run = {.place = place, .bytes = bytes, .enough = enough};
    while (place->part < PARTS) {
        if (place->record == part_count(snapshot, place->part)) {
            place->part += 1;
            place->record = 0;
        } else if (bytes->len >= enough) {
            return true;
        } else {
            append_next(snapshot, &run);
        }
    }
    return false;
}

GByteArray *snapshot_serialise(const struct snapshot *snapshot)
{
    GByteArray *bytes =
        g_byte_array_sized_new((guint)(4096 + child_index_count(snapshot->children) * 512));
    struct snapshot_place place = {0};
    snapshot_write(snapshot, &place, bytes, SIZE_MAX);
    return bytes;
}

void snapshot_describe(struct snapshot *snapshot, const struct snapshot_origin *origin)
{
    Brood__SnapshotDescription *saved = &snapshot->description;
    brood__snapshot_description__init(saved);
    saved->version = (char *)origin->version;
    saved->has_saved_at = saved->has_server_id = saved->has_revision = true;
    saved->saved_at = origin->at_ms;
    saved->server_id = origin->server_id;
    saved->cluster_id = snapshot->header.cluster_id;
    saved->revision = snapshot->header.revision;
    saved->has_children = saved->has_supervisors = saved->has_nodes = saved->has_names = true;
    saved->children = child_index_count(snapshot->children);
    saved->supervisors = snapshot->supervisors->len;
    saved->nodes = snapshot->nodes->len;
    saved->names = snapshot->names->len;
    snapshot->header.saved = saved;
}
