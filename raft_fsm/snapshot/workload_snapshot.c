#include "raft_fsm/snapshot/workload_snapshot.h"

#include "lib/base/message.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/records.h"

const struct revision *wanted_in(const struct name_set *workloads, const char *name)
{
    const struct workload *workload = workload_set_get(workloads, name);
    return workload != NULL ? workload->wanted : NULL;
}

Brood__SnapshotRevision *revision_fill(Brood__SnapshotRevision *message,
                                       const struct revision *revision,
                                       const struct revision *implied)
{
    if (revision == NULL) return NULL;
    brood__snapshot_revision__init(message);
    struct spec *spec = revision->spec;
    if (!spec_equal(spec, revision_spec(implied)))
        MESSAGE_SET(message, spec, ((ProtobufCBinaryData){spec->size, spec->packed}));
    message->release = revision->release;
    message->count = revision->count;
    if (!revision_has_rule(revision, NULL)) message->rule = (Brood__EntryRule *)revision->rule;
    return message;
}

bool revision_restore(struct revision **revision, const Brood__SnapshotRevision *message,
                      const char *name, const struct revision *implied)
{
    *revision = NULL;
    if (message == NULL) return true;
    g_autoptr(spec_scope) spec = NULL;
    if (message->has_spec) spec = spec_from_packed(message->spec.data, message->spec.len);
    else if (implied != NULL) spec = spec_ref(implied->spec);
    bool is_single = message->count == COUNT_SINGLE;
    if (spec == NULL || message->release == 0 || !(is_single || count_is_valid(message->count)) ||
        g_strcmp0(spec->service, is_single ? NULL : name) != 0)
        return false;
    if (!message->has_spec && implied->release == message->release &&
        revision_has_rule(implied, message->rule)) {
        *revision = revision_with_count(implied, message->count);
        return true;
    }
    *revision = revision_new(spec, message->count, message->rule, implied);
    (*revision)->release = message->release;
    return true;
}

void workload_append(GByteArray *bytes, const struct workload *workload)
{
    Brood__SnapshotRevision wanted, last_good;
    Brood__SnapshotWorkload message = BROOD__SNAPSHOT_WORKLOAD__INIT;
    message.name = (char *)workload->name;
    message.wanted = revision_fill(&wanted, workload->wanted, NULL);
    message.last_good = revision_fill(&last_good, workload->last_good, workload->wanted);
    message.ran_well = workload->ran_well;
    message.stopped = workload->stopped;
    message.deployed = workload->deployed;
    message.spec_index = workload->spec_index;
    message.create_index = workload->create_index;
    message.modify_index = workload->modify_index;
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_WORKLOAD, &message);
}

const char *workload_restore(struct state *state, const Brood__SnapshotWorkload *message)
{
    if (state_workload(state, message->name) != NULL) return "two workloads have the same name";
    struct workload *workload = workload_new(message->name);
    if (!revision_restore(&workload->wanted, message->wanted, message->name, NULL) ||
        !revision_restore(&workload->last_good, message->last_good, message->name,
                          workload->wanted)) {
        workload_unref(workload);
        return "a workload's revision cannot be read";
    }
    workload->ran_well = message->ran_well;
    workload->stopped = message->stopped;
    workload->deployed = message->deployed;
    workload->spec_index = message->spec_index;
    workload->create_index = message->create_index;
    workload->modify_index = message->modify_index;
    state_load_workload(state, workload);
    return NULL;
}
