/* apply.h — state × command → state, events, result. Deterministic: equal states and equal commands
 * give equal states. A refusal is a result. Families of commands have files of their own:
 * commands/children.c, commands/nodes.c, … */
#ifndef BROOD_RAFT_FSM_COMMANDS_APPLY_H
#define BROOD_RAFT_FSM_COMMANDS_APPLY_H

#include "model/fault.h"
#include "raft_fsm/state.h"

struct apply_result {
    struct fault fault;         /* code FAULT_NONE: done */
    uint64_t revision;          /* of the state after the command */
    bool created, changed;      /* changed false: nothing had to be done */
    struct child_record *child; /* as it is now, even if refused; a reference, or NULL */
    struct node_record *node;
    struct token_record *token;
    struct supervisor_record *supervisor;
    struct name_record *name; /* of something that brood does not run */
    /* Register node: which of its processes the agent keeps, and which it kills. */
    Brood__AgentRegistered *registered;
    /* Apply manifest: Brood__PlanStep *; freed with the result. */
    GPtrArray *plan;
    /* Apply manifest: char *, children that it omits but does not prune, LIMIT_MANIFEST_CHILDREN at
     * most; freed with the result. */
    GPtrArray *left_over;
    uint64_t plan_id;    /* Apply manifest: changes whenever the plan does */
    uint64_t deployment; /* the number of the one that was made, joined or asked for; 0: none */
    const char *supervisor_action; /* Apply manifest: "create", "update" or "none" */
};
void apply_result_clear(struct apply_result *result);

/* Applies one command. The revision grows by one whether the command is refused or not.
 * `result` is filled in any case; the caller clears it. */
void state_apply(struct state *state, const Brood__Command *command, struct apply_result *result);

/* A dry run: the result that state_apply would give, with the current revision, to a caller whom
 * access_command allows it. */
void state_try(const struct state *state, const Brood__Command *command,
               struct apply_result *result);

/* A log entry: a frame around a packed command. The frame names who proposed it and in which order,
 * so that an entry that reaches the log twice is applied once; it is padded to a multiple of 8,
 * without which libraft 0.15 loses it. */
#define ENTRY_HEADER_SIZE 32
struct entry_header {
    uint64_t proposer; /* one run of one server */
    uint64_t sequence; /* grows with each proposal of that run */
    uint64_t size;     /* of the packed command that follows */
};
size_t entry_size(const Brood__Command *command);
/* Writes entry_size() bytes. */
void entry_pack(const Brood__Command *command, uint64_t proposer, uint64_t sequence,
                uint8_t *entry);
/* Sets who proposes a packed entry, and in which order. */
void entry_set_proposer(uint8_t *entry, uint64_t proposer, uint64_t sequence);
bool entry_read_header(const uint8_t *entry, size_t size, struct entry_header *header);

/* Applies one log entry. False: the entry is malformed and nothing has changed; the caller's
 * process must stop, because its state would differ from the others'. A repeated entry changes
 * nothing but the revision, and its result has the fault FAULT_CONFLICT. */
bool state_apply_entry(struct state *state, const uint8_t *entry, size_t size,
                       struct apply_result *result);

#endif
