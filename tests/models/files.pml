/* The pointer to a child's saved files, and the collection of objects: see docs/design/files.md.
 *
 * A child writes to its directory and moves between two nodes. Agents upload bases and differences,
 * each of which may be delayed, fail, or be committed without a response. Leaders change, and
 * objects are collected meanwhile. The newest version must contain the last acknowledged write, a
 * child must start with it, and the objects of that version must be in the store, unchanged. */
#include "rules.pml"

mtype = {
    /* A response is held until the directory is saved: `copy_job_check` in
     * `agent/saves/copy_save.c`. */
    HOLD_RESPONSES,
    /* During an upload, the agent does not take its directory for saved, even if that returns to
     * the last version: `copy_job_upload` in `agent/saves/copy_save.c`. */
    DOUBT_DURING_UPLOAD,
    /* A node uses its copy only if the child has started nowhere else since:
     * `copy_begin_assignment` in `raft_fsm/child/file_copies.c`. */
    NEW_COPY_EPOCH,
    /* A save needs the valid copy epoch, and the number of the newest version:
     * `files_check_save` in `raft_fsm/commands/files.c`. */
    FENCE_SAVES, SAVES_IN_SEQUENCE,
    /* An object is stored before it is committed: `object_upload_finish` in
     * `controlplane/objects/object_upload.c`. */
    STORE_FIRST,
    /* Two leaders at the same index take different ids: `take_id` in
     * `controlplane/objects/object_upload.c`. */
    TERM_IN_ID,
    /* An id below since_index is not committed: `state_check_new_object` in
     * `raft_fsm/store/object_settings.c`. */
    REFUSE_OLD_IDS,
    /* since_index never falls: `state_put_object_settings` in
     * `raft_fsm/store/object_settings.c`. */
    SINCE_ONLY_RISES,
    /* An object is kept if a version has it, or if it may still be committed: `object_fate_of` in
     * `controlplane/objects/object_collection.c`. */
    KEEP_REFERENCED, KEEP_UNDECIDED,

    /* Goals. */
    WRITE_SURVIVES_MOVE, DIFFERENCE_COMMITTED, RELEASED_COLLECTED, ORPHAN_COLLECTED
}

#define NODES 2
#define OBJECTS 3 /* uploads in a run */
#define WRITES 2
#define MOVES 2
#define NONE OBJECTS

/* The content of a directory is a number: 0 at first, and then that of a write. A write may also
 * restore the content that the agent has saved last. */
byte writes;
/* The contents that lose no acknowledged write, as a set of bits. */
byte acceptable = 1;

/* The replicated state. It retains only the newest version, which makes objects free soonest. */
byte index, since_index, moves;
byte assigned_to, copy_epoch = 1;
byte number, base = NONE, difference = NONE;

/* The leader. */
bool has_new_term;  /* it has taken no id yet, and its predecessor has taken one at this index */
byte uploads;

typedef Upload {
    bool is_open;     /* it may still be committed */
    bool is_awaited;  /* its agent would accept the response */
    byte name, index; /* its id */
    byte node, copy_epoch, after, base, content
}
Upload upload[OBJECTS];

typedef Object { bool exists, was_committed; byte index, content }
Object store[OBJECTS];

typedef Copy {
    byte copy_epoch, content;
    bool runs, is_in_doubt;
    byte number, base, saved_content /* of the version that the agent takes for the newest */
}
Copy copies[NODES];

/* What was committed, to compare with the store. */
byte base_content, newest_content;

hidden byte i;

#define ME copies[me]
#define IT upload[me]
#define IS_REFERENCED(name) (name == base || name == difference)
#define IS_ACCEPTABLE(content) ((acceptable >> (content) & 1) != 0)
#define IS_INTACT(name, expected) \
    (name == NONE || (store[name].exists && store[name].content == expected))

/* The servers need not learn of this, and may still commit them. */
inline give_up_uploads() {
    for (i : 0 .. OBJECTS - 1) {
        upload[i].is_awaited = upload[i].is_awaited && upload[i].node != me
    }
    skip
}

inline learn_newest(copy) {
    copy.number = number; copy.base = base; copy.saved_content = newest_content
}

#define MAY_COMMIT(it) \
    (((it.copy_epoch == copy_epoch && it.node == assigned_to) || !RULE(FENCE_SAVES)) && \
     (it.after == number || !RULE(SAVES_IN_SEQUENCE)) && (it.base == NONE || it.base == base) && \
     (it.index >= since_index || !RULE(REFUSE_OLD_IDS)))

/* A refusal is final, unless since_index can fall. Forgetting such uploads saves states. */
inline close_refused() {
    for (i : 0 .. OBJECTS - 1) {
        if
        :: !upload[i].is_open || (!MAY_COMMIT(upload[i]) && RULE(SINCE_ONLY_RISES)) ->
            upload[i].is_open = false; upload[i].is_awaited = false;
            upload[i].name = 0; upload[i].index = 0; upload[i].node = 0; upload[i].copy_epoch = 0;
            upload[i].after = 0; upload[i].base = 0; upload[i].content = 0
        :: else
        fi
    }
    skip
}

/* The agent captures the directory, and the leader takes an id and stores the object. */
inline begin_upload(its_base) {
    i = (has_new_term && !RULE(TERM_IN_ID) -> uploads - 1 : uploads);
    has_new_term = false;
    store[i].exists = RULE(STORE_FIRST); store[i].index = index; store[i].content = ME.content;
    upload[uploads].name = i;
    upload[uploads].index = index;
    upload[uploads].is_open = true;
    upload[uploads].node = me;
    upload[uploads].copy_epoch = ME.copy_epoch;
    upload[uploads].after = ME.number;
    upload[uploads].base = its_base;
    upload[uploads].content = ME.content;
    give_up_uploads();
    upload[uploads].is_awaited = true;
    uploads++;
    ME.is_in_doubt = RULE(DOUBT_DURING_UPLOAD);
    close_refused()
}

inline write(value) {
    ME.content = value; acceptable = acceptable | 1 << ME.content; writes++
}

#define IS_SAVED (!ME.is_in_doubt && ME.content == ME.saved_content)

proctype agent(byte me) {
    do
    :: d_step { /* `copy_plan_start` in `agent/saves/decide/copy_rules.c` */
        assigned_to == me && !ME.runs ->
        if
        :: ME.copy_epoch != copy_epoch ->
            ME.copy_epoch = copy_epoch; ME.content = newest_content; ME.is_in_doubt = false;
            learn_newest(ME)
        :: else
        fi;
        ME.runs = true;
        PROMISE(IS_ACCEPTABLE(ME.content));
        REACH(WRITE_SURVIVES_MOVE, me == 1 && !IS_ACCEPTABLE(0))
    }
    :: d_step { ME.runs && writes < WRITES -> write(writes + 1) }
    :: d_step {
        ME.runs && writes < WRITES && ME.content != ME.saved_content -> write(ME.saved_content)
    }
    :: d_step { /* The proxy releases the responses. */
        ME.runs && (IS_SAVED || !RULE(HOLD_RESPONSES)) -> acceptable = 1 << ME.content
    }
    /* The agent also saves after the process has ended, and when it does not know of a move. */
    :: d_step { !IS_SAVED && uploads < OBJECTS -> begin_upload(NONE) }
    :: d_step { !IS_SAVED && uploads < OBJECTS && ME.number > 0 -> begin_upload(ME.base) }
    /* `follow_response` in `agent/saves/copy_save.c` */
    :: d_step { /* A save is refused as out of sequence. */
        ME.copy_epoch == copy_epoch && ME.number != number && !IS_SAVED ->
        learn_newest(ME); ME.is_in_doubt = true;
        give_up_uploads()
    }
    od
}

/* `apply_commit_save` in `raft_fsm/commands/files.c` */
inline commit() {
    index++;
    has_new_term = false;
    number++;
    IT.is_open = false;
    newest_content = IT.content;
    store[IT.name].was_committed = true;
    if
    :: IT.base == NONE -> base = IT.name; base_content = IT.content; difference = NONE
    :: else -> difference = IT.name; REACH(DIFFERENCE_COMMITTED, true)
    fi
}

proctype uploader(byte me) {
    do
    :: d_step { /* The response is lost. */
        IT.is_open && MAY_COMMIT(IT) -> commit(); close_refused()
    }
    :: d_step {
        IT.is_awaited && MAY_COMMIT(IT) ->
        commit();
        learn_newest(copies[IT.node]);
        copies[IT.node].is_in_doubt = false;
        close_refused()
    }
    od
}

/* No name is used twice, so deleting at once is worse than any delay. A server whose state is old
 * decides as it would have done earlier. */
proctype collector(byte me) {
    do
    :: d_step {
        store[me].exists && (!IS_REFERENCED(me) || !RULE(KEEP_REFERENCED)) &&
        (store[me].was_committed || store[me].index < since_index || !RULE(KEEP_UNDECIDED)) ->
        REACH(RELEASED_COLLECTED, store[me].was_committed);
        REACH(ORPHAN_COLLECTED, !store[me].was_committed);
        store[me].exists = false; store[me].was_committed = false;
        store[me].index = 0; store[me].content = 0
    }
    od
}

#define HAS_ID_AT(at) ((upload[0].is_open && upload[0].index == at) || \
    (upload[1].is_open && upload[1].index == at) || (upload[2].is_open && upload[2].index == at))

proctype servers() {
    do
    :: d_step { /* The node is lost. By leases.pml, its process has ended. */
        moves < MOVES ->
        moves++;
        copies[assigned_to].runs = false;
        assigned_to = 1 - assigned_to;
        copy_epoch = copy_epoch + RULE(NEW_COPY_EPOCH);
        close_refused()
    }
    :: d_step { /* Another server is elected, which matters only for the ids. */
        !RULE(TERM_IN_ID) && HAS_ID_AT(index) -> has_new_term = true
    }
    :: d_step { /* `advance_since_index` in `controlplane/objects/object_collection.c` */
        HAS_ID_AT(index) || since_index < index ->
        index++; since_index = index; has_new_term = false;
        close_refused()
    }
    :: d_step { !RULE(SINCE_ONLY_RISES) -> since_index = 0 }
    :: d_step {
        PROMISE(IS_ACCEPTABLE(newest_content));
        PROMISE(IS_INTACT(base, base_content) && IS_INTACT(difference, newest_content))
    }
    od
}

init {
    atomic {
        run servers(); run agent(0); run agent(1);
        run uploader(0); run uploader(1); run uploader(2);
        run collector(0); run collector(1); run collector(2)
    }
}
