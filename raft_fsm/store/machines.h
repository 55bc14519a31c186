/* machines.h — a machine is the server, the node and the credentials that share a name. It has a
 * record of its own only while it is being removed, or has the keys of a former server. Pure.
 * Pointers are borrowed until the state changes. See docs/design/security.md#removing-a-machine. */
#ifndef BROOD_RAFT_FSM_STORE_MACHINES_H
#define BROOD_RAFT_FSM_STORE_MACHINES_H

#include "raft_fsm/store/state.h"

#define REMOVAL(name) BROOD__MACHINE_RECORD__REMOVAL__##name

/* How a message refers to a server: "server MACHINE", or "server ID" if it has no name. */
struct server_label {
    char text[80];
};
/* `machine` may be NULL. */
struct server_label server_label(uint64_t id, const char *machine);
/* The same for the server with this id, which need not exist. */
struct server_label state_server_label(const struct state *state, uint64_t id);

/* The name of the server's machine, or "server-ID" if it has none. For g_free. */
char *server_machine_name(const Brood__ServerRecord *server);
/* The machine's server, or NULL. While a server that has lost its files is being replaced, this is
 * its successor. */
const Brood__ServerRecord *state_machine_server(const struct state *state, const char *name);
/* Whether the machine has a server that has joined and is not leaving, and which was given this
 * name. Its node then has LABEL_SERVER. */
bool state_machine_is_server(const struct state *state, const char *name);
/* Whether the server exists and has no name, and no other has this one. False if it is NULL. */
bool state_server_may_take_name(const struct state *state, uint64_t id, const char *name);
/* The machine's own record, or NULL. */
const Brood__MachineRecord *state_machine_record(const struct state *state, const char *name);
/* The phase of the machine's removal; NONE if it is not being removed. */
Brood__MachineRecord__Removal state_machine_removal(const struct state *state, const char *name);
/* Whether its removal may proceed although its node has the only copy of some files. */
bool state_machine_abandons_data(const struct state *state, const char *name);
/* Whether there is a server, a node, an accepted key or a record with this name. */
bool state_has_machine(const struct state *state, const char *name);
/* The sorted names of all machines, in an array that owns them. Cost: O(nodes + credentials). */
GPtrArray *state_machine_names(const struct state *state);
/* The machine as the API shows it, for message_free. */
Brood__ClusterMachine *machine_render(const struct state *state, const char *name);

/* ---- Inside raft_fsm/. */

/* Names an existing server after its machine. */
void state_name_server(struct state *state, uint64_t id, const char *name);
/* Returns the machine's record for editing, after creating it if necessary. */
Brood__MachineRecord *state_edit_machine(struct state *state, const char *name);
/* Stores a copy of a record from a snapshot. */
void state_load_machine(struct state *state, const Brood__MachineRecord *record);
/* Records that the server's machine keeps the cluster's keys although the server is gone. */
void state_record_former_server(struct state *state, const Brood__ServerRecord *server);

#endif
