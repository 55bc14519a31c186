/* isolation.h — the spec's `isolation`, the default limits of isolated keys, and the users that the
 * servers assign (docs/design/isolation.md). Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_ISOLATION_H
#define BROOD_MODEL_SPEC_ISOLATION_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/model/schema/spec.pb-c.h"

/* ---------------------------------------------------------------- dynamic users */

/* The range is above the default subordinate ids and systemd's containers, and below systemd's
 * foreign ids. It ends before 2^31, because some programs treat a uid as signed. */
#define DYNAMIC_UID_FIRST 0x70000000u
#define DYNAMIC_UID_COUNT 0x0ff00000u
/* The users of brood's unprivileged helpers, which no child has. */
#define RELAY_UID (DYNAMIC_UID_FIRST - 1)
#define GATEWAY_UID (DYNAMIC_UID_FIRST - 2)

/* Returns the name of the user and of the group with this id, for g_free. */
char *dynamic_user_name(uint32_t uid);
/* For a spec without `user`: whether its dynamic user is that of one workload or key, and not the
 * one that the members of its application share. */
bool spec_has_own_user(const Brood__ChildSpec *spec);

/* ---------------------------------------------------------------- who is isolated */

#define NETWORK(name) BROOD__ISOLATION__NETWORK__##name

/* Whether the spec turns isolation on, as an image does. In an assignment, the servers have already
 * applied the default, so this tells whether the process is isolated. */
bool spec_is_isolated(const Brood__ChildSpec *spec);
/* Whether it is isolated, and does not use the node's network. */
bool spec_has_private_network(const Brood__ChildSpec *spec);

/* Whether the spec asks for isolation, explicitly or by default. `is_key` says that it describes a
 * worker or an on-demand service. */
bool isolation_is_wanted(const Brood__ChildSpec *spec, bool is_key);
/* Whether a node with this registration is told to isolate the child. A secured node always is if
 * that is wanted, and fails the start if it cannot. An open node is only if the spec says so
 * explicitly and the node is able to. A child with an image always is. */
bool isolation_applies(const Brood__ChildSpec *spec, bool is_key,
                       const Brood__AgentRegistration *node);
/* Whether the exposed port exists only inside the child's network, wherever it is isolated. */
bool isolation_hides_exposed_port(const Brood__ChildSpec *spec, bool is_key);
/* For the spec of an assignment: whether `label` is such a port, and so is none of the node's. */
bool spec_port_is_private(const Brood__ChildSpec *spec, const char *label);
/* Whether it gives a number other than 0 to a port that would be the node's. */
bool spec_has_fixed_port(const Brood__ChildSpec *spec, bool is_key);
/* Whether the node's agent uses TLS, as all agents of a secured cluster do. */
bool registration_is_secured(const Brood__AgentRegistration *node);

/* The part of spec_check that concerns isolation. `at` is the path of the spec. Returns false with
 * FAULT_INVALID. */
bool isolation_check(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);
/* The further rules for a spec of which it is known whether it has `count: on_demand`. */
bool isolation_check_workload(const Brood__ChildSpec *spec, bool is_on_demand,
                              const struct json_path *at, struct fault *fault);

/* ---------------------------------------------------------------- paths */

/* BROOD_DATA_DIR and BROOD_ARTIFACTS, as an isolated child sees them. */
#define ISOLATION_DATA_PATH "/data"
#define ISOLATION_ARTIFACTS_PATH "/app"

/* Whether an isolated child with this spec has its own files at this absolute path. */
bool isolation_replaces_path(const Brood__ChildSpec *spec, const char *path);
/* BROOD_DATA_DIR for this isolated child: ISOLATION_DATA_PATH, unless its image has another. */
const char *isolation_data_path(const Brood__ChildSpec *spec);

/* ---------------------------------------------------------------- limits */

/* Returns the spec's limits. For an isolated key, a limit that the spec omits has its default
 * value, and its `has_` member stays false. A value of 0 means no limit. */
Brood__Limits isolation_limits(const Brood__ChildSpec *spec, bool is_isolated_key);
/* The same for the spec of an assignment. */
Brood__Limits spec_limits(const Brood__ChildSpec *spec);
/* The space that the servers give to a child's saved files and their versions: its disk limit, as a
 * secured cluster applies it, and at most LIMIT_FILES_BYTES. A save may exceed it. */
uint64_t spec_files_bytes(const Brood__ChildSpec *spec, bool is_key);
/* Whether the spec of an assignment is that of a worker, and of an isolated one. */
bool spec_is_key(const Brood__ChildSpec *spec);
bool spec_is_isolated_key(const Brood__ChildSpec *spec);

#endif
