/* Saved files in a new era: see docs/design/recovery.md#files.
 *
 * A child saves its files to a bucket and moves between two nodes, and the state is copied at any
 * moment. Then the servers are lost, and perhaps the nodes too. The cluster that is recovered from
 * the copy must start the child with every acknowledged write. Each version is one object. */
#include "rules.pml"

mtype = {
    /* An upload gets an id only if it follows the newest version: `agents_receive_save` in
     * `http/api/objects/agent_objects.c`. That also requires a valid copy, which only spares work
     * if saves take turns, and so has no variant. */
    IN_SEQUENCE_AT_START,
    /* A child stores one upload at a time: `take_turn` in
     * `controlplane/objects/object_upload.c`. Otherwise a save that its agent has given up could
     * arrive late, and take a higher id than the save that is acknowledged. */
    SAVES_TAKE_TURNS,
    /* Nothing is collected until the files are adopted: `object_fate_of` in
     * `controlplane/objects/object_collection.c`. */
    COLLECT_AFTER_ADOPTION,
    /* The object with the highest id becomes the newest version: `examine_group` in
     * `controlplane/objects/object_review.c`. */
    REVIEW_STORE,
    /* A version from a later epoch invalidates the copy that the state knows: `merge_version` in
     * `raft_fsm/child/file_adoption.c`. */
    VERSION_ENDS_COPY,
    /* Of the nodes' copies, that of the latest epoch wins: `supersedes` in
     * `raft_fsm/child/file_adoption.c`. */
    LATEST_EPOCH_WINS,

    /* Goals. */
    ADOPTED_FROM_STORE, ADOPTED_FROM_NODE
}

#define NODES 2
#define SAVES 3
#define WRITES 2
#define MOVES 2

/* The content of a directory is the set of its writes, as bits. */
byte writes, acknowledged;

/* Epochs count from 1, and alternate between the nodes. Ids count from 1 too. */
#define NODE_OF(epoch) (((epoch) - 1) % NODES)
typedef Pointer { byte epoch, number, id; bool has_valid_copy }
Pointer state, copy;
byte last_id, last_id_in_copy;
bool has_copy, is_recovered, is_reviewed;

typedef Save { byte epoch, number, content }
Save requests[SAVES]; /* on their way to the leader; an epoch of 0 stands for none */
byte saves;
Save store[SAVES + 1]; /* by id; store[0] is the empty directory */
bool is_open[SAVES + 1];

Save copies[NODES]; /* here `number` is that of the last version that the agent knows */

hidden byte i;

#define ME copies[me]
#define HAS_OPEN_UPLOAD (is_open[1] || is_open[2] || is_open[3])

inline set(save, new_epoch, new_number, new_content) {
    save.epoch = new_epoch; save.number = new_number; save.content = new_content
}

proctype agent(byte me) {
    do
    :: d_step { /* The child starts. */
        !is_recovered && NODE_OF(state.epoch) == me && ME.epoch != state.epoch ->
        set(ME, state.epoch, state.number, store[state.id].content)
    }
    :: d_step {
        !is_recovered && ME.epoch == state.epoch && writes < WRITES ->
        ME.content = ME.content | 1 << writes; writes++
    }
    :: d_step { /* It sends a save, and gives up any earlier one. */
        !is_recovered && ME.content != 0 && saves < SAVES ->
        set(requests[saves], ME.epoch, ME.number + 1, ME.content); saves++
    }
    :: d_step { /* It learns of the newest version, and releases the responses that this covers. */
        !is_recovered && ME.epoch == state.epoch ->
        ME.number = state.number;
        acknowledged = acknowledged | store[state.id].content
    }
    /* `merge_copy` in `raft_fsm/child/file_adoption.c` */
    :: d_step { /* It reports its copy, unless it is dead. */
        is_reviewed && ME.epoch != 0 && (ME.epoch >= state.epoch || !RULE(LATEST_EPOCH_WINS)) ->
        state.epoch = ME.epoch; state.has_valid_copy = true
    }
    od
}

#define REQUEST requests[me - 1]

proctype upload(byte me) {
    do
    :: d_step { /* The request arrives, and its object is stored. */
        !is_recovered && REQUEST.epoch == state.epoch &&
        (REQUEST.number == state.number + 1 || !RULE(IN_SEQUENCE_AT_START)) &&
        (!HAS_OPEN_UPLOAD || !RULE(SAVES_TAKE_TURNS)) ->
        last_id++;
        is_open[last_id] = true;
        set(store[last_id], REQUEST.epoch, REQUEST.number, REQUEST.content);
        set(REQUEST, 0, 0, 0)
    }
    :: d_step { /* From here on, `me` is an id. */
        !is_recovered && is_open[me] && store[me].epoch == state.epoch &&
        store[me].number == state.number + 1 ->
        is_open[me] = false; state.number++; state.id = me
    }
    :: d_step { !is_recovered && is_open[me] -> is_open[me] = false }
    :: d_step { /* The object is collected, as in files.pml. */
        store[me].epoch != 0 && !is_open[me] && state.id != me &&
        (!is_recovered || !RULE(COLLECT_AFTER_ADOPTION)) ->
        set(store[me], 0, 0, 0)
    }
    od
}

#define HIGHEST (store[3].epoch != 0 -> 3 : (store[2].epoch != 0 -> 2 : store[1].epoch != 0))
#define OWN copies[NODE_OF(state.epoch)]

proctype servers() {
    do
    :: d_step { !is_recovered && state.epoch <= MOVES -> state.epoch++ }
    :: d_step {
        !has_copy ->
        has_copy = true; last_id_in_copy = last_id;
        copy.epoch = state.epoch; copy.number = state.number; copy.id = state.id
    }
    :: d_step {
        has_copy && !is_recovered ->
        is_recovered = true;
        state.epoch = copy.epoch; state.number = copy.number; state.id = copy.id;
        for (i : 1 .. SAVES) { is_open[i] = false; set(requests[i - 1], 0, 0, 0) }
        saves = 0; writes = 0; last_id = 0
    }
    :: d_step { /* `merge_version` in `raft_fsm/child/file_adoption.c` */
        is_recovered && !is_reviewed ->
        is_reviewed = true;
        i = HIGHEST;
        if
        :: RULE(REVIEW_STORE) && i > state.id && store[i].number > state.number &&
           (store[i].epoch == state.epoch || i > last_id_in_copy) ->
            state.id = i; state.number = store[i].number;
            state.epoch = MAX(state.epoch, (RULE(VERSION_ENDS_COPY) -> store[i].epoch : 0))
        :: else
        fi
    }
    :: d_step { /* All nodes have reported or are confirmed dead, and the child starts. */
        is_reviewed ->
        i = (state.has_valid_copy -> OWN.content : store[state.id].content);
        PROMISE((acknowledged & i) == acknowledged);
        REACH(ADOPTED_FROM_STORE, !state.has_valid_copy && state.id > copy.id && acknowledged != 0);
        REACH(ADOPTED_FROM_NODE, state.has_valid_copy && state.epoch > copy.epoch && i != 0)
    }
    od
}

init {
    atomic {
        state.epoch = 1;
        run servers(); run agent(0); run agent(1); run upload(1); run upload(2); run upload(3)
    }
}
