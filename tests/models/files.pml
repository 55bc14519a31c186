/* The pointer to a child's saved files, and the collection of objects: see docs/design/files.md.
 *
 * A child writes to its directory and moves between two nodes. Agents upload bases, and differences
 * from the preceding version. Each upload may be delayed, fail, or be committed without a response.
 * Leaders change, merge objects and collect them meanwhile. A child must start with the last
 * acknowledged write, and with the changes whose save is known to have failed. The objects of the
 * newest version must be in the store, unchanged, and one node must have the files at all times. */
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
    /* A failed save binds the child to its node: `copy_apply_status` in
     * `raft_fsm/child/file_copies.c`. */
    BIND_ON_FAILURE,
    /* The former copy is kept until the new node has restored the files: `find_verdict` in
     * `raft_fsm/commands/files.c`. */
    KEEP_FORMER,
    /* It cannot become valid again after a commit: `owner_record_save` in
     * `raft_fsm/child/file_copies.c`. */
    COMMIT_ENDS_FORMER,
    /* A merge is committed only if the version still has the objects that it replaces. */
    MERGE_OWN_OBJECTS,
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
    WRITE_SURVIVES_MOVE, DIFFERENCE_COMMITTED, RELEASED_COLLECTED, ORPHAN_COLLECTED,
    MOVE_UNDONE, BOUND_AND_RELEASED, MERGED_BEHIND_DIFFERENCE, MERGED_RUN
}

#define NODES 2
#define OBJECTS 3 /* uploads in a run */
#define WRITES 2
#define MOVES 2
#define NONE OBJECTS
#define LEADER NODES /* as the author of an upload */

/* The content of a directory is a number: 0 at first, and then that of a write. A write may also
 * restore the content that the agent has saved last. */
byte writes;
/* The contents that lose no acknowledged write, as a set of bits. */
byte acceptable = 1;

/* The replicated state. It retains only the newest version, which makes objects free soonest. */
byte index, since_index, moves;
byte assigned_to, copy_epoch = 1;
byte former_epoch; /* of the other node's copy, until this one has restored the files; or 0 */
bool is_bound;
byte number, base = NONE;
byte differences; /* a set of names, which apply to the base in the order of those names */

/* The leader. */
bool has_new_term;  /* it has taken no id yet, and its predecessor has taken one at this index */
byte uploads;

typedef Upload {
    bool is_open;     /* it may still be committed */
    bool is_awaited;  /* its agent would accept the response */
    byte name, index; /* its id */
    byte node, copy_epoch, after, content;
    byte from;    /* the content that a difference applies to; NONE: it is a base */
    byte replaces /* the set of names that a merge replaces */
}
Upload upload[OBJECTS];

typedef Object { bool exists, was_committed; byte index, content }
Object store[OBJECTS];

typedef Copy {
    byte copy_epoch, content;
    bool runs, is_in_doubt;
    byte number, saved_content /* of the version that the agent takes for the newest */
}
Copy copies[NODES];

/* What was committed, to compare with the store. */
byte from_of[OBJECTS], content_of[OBJECTS], newest_content;
/* Whether the files have been saved since the other node had the valid copy. */
bool is_former_outdated;

hidden byte i, replayed;

#define ME copies[me]
#define IT upload[me]
#define CHAIN (base == NONE -> 0 : (differences | 1 << base))
#define IS_REFERENCED(name) ((CHAIN >> name & 1) != 0)
#define IS_ACCEPTABLE(content) ((acceptable >> (content) & 1) != 0)
#define IS_OPEN_ON(it, at) (upload[it].is_open && upload[it].node == at)
#define HAS_COPY(at) (copies[at].copy_epoch != 0)

/* The servers need not learn of this, and may still commit them. */
inline give_up_uploads() {
    for (i : 0 .. OBJECTS - 1) {
        upload[i].is_awaited = upload[i].is_awaited && upload[i].node != me
    }
    skip
}

inline learn_newest(copy) {
    copy.number = number; copy.saved_content = newest_content
}

#define MAY_SAVE(it) \
    (((it.copy_epoch == copy_epoch && it.node == assigned_to) || !RULE(FENCE_SAVES)) && \
     (it.after == number || !RULE(SAVES_IN_SEQUENCE)))
#define MAY_MERGE(it) ((it.replaces & CHAIN) == it.replaces || !RULE(MERGE_OWN_OBJECTS))
#define IS_RECENT(it) (it.index >= since_index || !RULE(REFUSE_OLD_IDS))
#define MAY_COMMIT(it) ((it.node == LEADER -> MAY_MERGE(it) : MAY_SAVE(it)) && IS_RECENT(it))
/* The former copy's uploads count again if the move is undone. */
#define MAY_RETURN(it) (former_epoch != 0 && it.copy_epoch == former_epoch && IS_RECENT(it))

/* A refusal is final, unless since_index can fall. Forgetting such uploads saves states. */
inline close_refused() {
    for (i : 0 .. OBJECTS - 1) {
        if
        :: !upload[i].is_open ||
           (!MAY_COMMIT(upload[i]) && !MAY_RETURN(upload[i]) && RULE(SINCE_ONLY_RISES)) ->
            upload[i].is_open = false; upload[i].is_awaited = false;
            upload[i].name = 0; upload[i].index = 0; upload[i].node = 0; upload[i].copy_epoch = 0;
            upload[i].after = 0; upload[i].from = 0; upload[i].content = 0; upload[i].replaces = 0
        :: else
        fi
    }
    skip
}

/* The leader takes an id and stores the object. */
inline store_object(author, its_from, its_content) {
    i = (has_new_term && !RULE(TERM_IN_ID) -> uploads - 1 : uploads);
    has_new_term = false;
    store[i].exists = RULE(STORE_FIRST); store[i].index = index; store[i].content = its_content;
    upload[uploads].name = i;
    upload[uploads].index = index;
    upload[uploads].is_open = true;
    upload[uploads].node = author;
    upload[uploads].from = its_from;
    upload[uploads].content = its_content
}

/* The agent captures the directory. */
inline begin_upload(its_from) {
    store_object(me, its_from, ME.content);
    upload[uploads].copy_epoch = ME.copy_epoch;
    upload[uploads].after = ME.number;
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
    :: d_step { ME.runs && former_epoch != 0 -> former_epoch = 0; close_refused() } /* a report */
    :: d_step { /* The servers learn that its uploads have failed. */
        ME.runs && !IS_SAVED && !IS_OPEN_ON(0, me) && !IS_OPEN_ON(1, me) && !IS_OPEN_ON(2, me) ->
        is_bound = RULE(BIND_ON_FAILURE); former_epoch = 0; acceptable = 1 << ME.content;
        close_refused()
    }
    :: d_step { /* A sweep finds that the copy is stale. */
        assigned_to != me && HAS_COPY(me) && (former_epoch == 0 || !RULE(KEEP_FORMER)) ->
        ME.copy_epoch = 0; ME.content = 0; ME.is_in_doubt = false;
        ME.number = 0; ME.saved_content = 0;
        give_up_uploads();
        PROMISE(number == 0 || HAS_COPY(assigned_to))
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
    :: d_step { !IS_SAVED && uploads < OBJECTS && ME.number > 0 -> begin_upload(ME.saved_content) }
    /* `follow_response` in `agent/saves/copy_save.c` */
    :: d_step { /* A save is refused as out of sequence. */
        ME.copy_epoch == copy_epoch && ME.number != number && !IS_SAVED ->
        learn_newest(ME); ME.is_in_doubt = true;
        give_up_uploads()
    }
    od
}

/* `commit_save` in `raft_fsm/commands/files.c` */
inline commit() {
    index++;
    has_new_term = false;
    IT.is_open = false;
    store[IT.name].was_committed = true;
    from_of[IT.name] = IT.from; content_of[IT.name] = IT.content;
    if
    :: IT.node == LEADER ->
        REACH(MERGED_RUN, (differences & IT.replaces) != 0);
        base = IT.name; differences = differences & ~IT.replaces;
        REACH(MERGED_BEHIND_DIFFERENCE, differences != 0)
    :: else ->
        number++;
        newest_content = IT.content;
        REACH(BOUND_AND_RELEASED, is_bound);
        is_bound = false;
        former_epoch = (RULE(COMMIT_ENDS_FORMER) -> 0 : former_epoch);
        is_former_outdated = former_epoch != 0;
        if
        :: IT.from == NONE -> base = IT.name; differences = 0
        :: else -> differences = differences | 1 << IT.name; REACH(DIFFERENCE_COMMITTED, true)
        fi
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

/* A restore applies each difference to the content from which it was made. */
inline check_chain() {
    replayed = (base == NONE -> 0 : content_of[base]);
    for (i : 0 .. OBJECTS - 1) {
        PROMISE(!IS_REFERENCED(i) || (store[i].exists && store[i].content == content_of[i]));
        if
        :: (differences >> i & 1) != 0 -> PROMISE(from_of[i] == replayed); replayed = content_of[i]
        :: else
        fi
    }
    PROMISE(replayed == newest_content)
}

proctype servers() {
    do
    :: d_step { /* The node is lost, or cannot restore. By leases.pml, its process has ended. */
        moves < MOVES && !is_bound ->
        moves++;
        copies[assigned_to].runs = false;
        assigned_to = 1 - assigned_to;
        if
        :: former_epoch != 0 -> /* `return_to_former_copy` in `raft_fsm/child/file_copies.c` */
            copy_epoch = former_epoch; former_epoch = 0;
            REACH(MOVE_UNDONE, number > 0 && HAS_COPY(assigned_to));
            /* A write that nobody has seen may take effect late. */
            if
            :: !is_former_outdated && HAS_COPY(assigned_to) ->
                acceptable = acceptable | 1 << copies[assigned_to].content
            :: else
            fi
        :: else ->
            former_epoch = (number > 0 -> copy_epoch : 0);
            copy_epoch = (RULE(NEW_COPY_EPOCH) -> moves + 1 : 1)
        fi;
        close_refused()
    }
    :: d_step { /* The leader merges the objects of the newest version. */
        base != NONE && uploads < OBJECTS ->
        store_object(LEADER, NONE, newest_content);
        upload[uploads].replaces = CHAIN;
        uploads++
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
        PROMISE(is_bound || IS_ACCEPTABLE(newest_content));
        check_chain()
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
