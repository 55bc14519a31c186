/* spec.h — validates specs (spec.c) and gives them a canonical form (spec_form.c). Pure; any
 * thread. */
#ifndef BROOD_MODEL_SPEC_SPEC_H
#define BROOD_MODEL_SPEC_SPEC_H

#include "lib/model/fault.h"
#include "lib/model/schema/api.pb-c.h"
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* [a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])? */
bool name_is_valid(const char *name);
/* The same with a fault that names `field`. */
bool name_check(const char *name, const char *field, struct fault *fault);

/* The `application` of a spec that names none, and the name of the supervisor that all such
 * workloads share. It is never the name of their application: see application_name. */
#define NO_APPLICATION "default"

/* Whether `application`, the field of a spec, names one. */
static inline bool application_is_named(const char *application)
{
    return strcmp(application, NO_APPLICATION) != 0;
}

/* The application of a workload with this spec, or of its replica. Borrowed from the spec. */
static inline const char *spec_application(const Brood__ChildSpec *spec)
{
    if (application_is_named(spec->application)) return spec->application;
    return spec->service ?: spec->name;
}

/* The longest time for which a planned stop waits for the child's clients before the signal. */
int64_t spec_stop_wait_ms(const Brood__ChildSpec *spec);

/* Validates every field of a spec. `at` is the JSON Pointer of the spec. */
bool spec_check(const Brood__ChildSpec *spec, const char *at, struct fault *fault);
/* Validates again what depends on the secrets, once stored ones have been added (secrets.h). */
bool spec_check_secrets(const Brood__ChildSpec *spec, struct fault *fault);

/* Converts a validated spec to its canonical form, in which equal specs have equal bytes: fields
 * equal to their defaults are unset, a sub-message without fields is removed, maps are sorted by
 * key, groups sorted without repeats. A spec with a schedule becomes temporary. */
void spec_canonicalise(Brood__ChildSpec *spec);

/* The type of a check. If none is given, it follows from `command` or `port`. In a canonical spec,
 * it equals the field `type`. */
Brood__Ready__Type spec_ready_type(const Brood__Ready *ready);
Brood__Health__Type spec_health_type(const Brood__Health *health);

/* Returns a job with the environment of `source` (docs/guides/jobs.md), except its secrets. Fields
 * that `own` sets take precedence, and its lists are appended. `own` need not be valid by itself.
 * The result is valid and canonical, for message_free; or NULL with a fault. */
Brood__ChildSpec *spec_inherit(const Brood__ChildSpec *own, const Brood__ChildSpec *source,
                               struct fault *fault);

/* Adds what `spec_canonicalise` leaves out, so that every default shows: sub-messages that have
 * defaults (backoff, restart_limit, ready, placement, logs) and 0 in success_exit_codes. Fields
 * that are unset keep their default in the struct, as protobuf-c's unpack leaves it. */
void spec_fill_defaults(Brood__ChildSpec *spec);
/* The same for a spec that lives in an arena (arena.h); NULL: on the heap. */
void spec_fill_defaults_in(Brood__ChildSpec *spec, ProtobufCAllocator *arena);

/* Whether the child reports readiness or health through NOTIFY_SOCKET. */
bool spec_uses_notify(const Brood__ChildSpec *spec);
/* Returns the name in entry `i` of `may_call`, borrowed, and sets `*application`, for g_free. */
const char *spec_callee(const Brood__ChildSpec *spec, size_t i, char **application);
/* Whether the process of an assignment is subject to the fence: `fence` or `auto`. */
bool spec_ends_with_lease(const Brood__ChildSpec *spec);
/* The policy of a new assignment: `auto` becomes `hold` for a child that is bound to its data, has
 * shared storage or may run twice. */
Brood__PartitionPolicy spec_partition(const Brood__ChildSpec *spec);

/* Whether the directory exists only in the memory of a child with an image, and not on its node. */
bool directory_is_scratch(const Brood__ChildSpec *spec, const Brood__Directory *directory);
/* Whether it is a state directory on the node's own storage. */
bool directory_is_local_state(const Brood__Directory *directory);
/* Whether the spec has such a directory. */
bool spec_has_local_state(const Brood__ChildSpec *spec);
/* Whether the spec has a state directory on shared storage. */
bool spec_has_shared_state(const Brood__ChildSpec *spec);
#define FILES(mode) BROOD__CHILD_SPEC__FILES__##mode
/* The spec's `files`, or its default. A manifest sets the field for an on-demand service. */
Brood__ChildSpec__Files spec_files(const Brood__ChildSpec *spec);
/* Whether the files are local, so that the child starts only where they are. */
bool spec_is_bound(const Brood__ChildSpec *spec);
/* Whether the child's BROOD_DATA_DIR is saved. */
bool spec_is_saved(const Brood__ChildSpec *spec);
/* The spec's `saves`, or the defaults. Borrowed. */
const Brood__Saves *spec_saves(const Brood__ChildSpec *spec);
/* The spec's `saves.durable_responses`, or its default. */
bool spec_has_durable_responses(const Brood__ChildSpec *spec);

/* These parts of a spec, or their defaults; never NULL. */
const Brood__Process *spec_process(const Brood__ChildSpec *spec);
const Brood__Sandbox *spec_sandbox(const Brood__ChildSpec *spec);
const Brood__Hooks *spec_hooks(const Brood__ChildSpec *spec);
const Brood__Reload *spec_reload(const Brood__ChildSpec *spec);

/* An agent ignores the fields that it does not know, and would run a child without its sandbox or
 * secrets. So a version that adds a field for agents raises this, and such a spec goes only to
 * nodes that have registered with its level. spec.proto gives the level of each field. */
#define SPEC_LEVEL 1
/* The lowest level that supports every field of a canonical spec. */
unsigned spec_level(const Brood__ChildSpec *spec);

/* Whether a canonical spec has a field that only a runner (agent/helpers/runner/) can carry out, or
 * is bound. */
bool spec_needs_runner(const Brood__ChildSpec *spec);
/* Whether a planned stop requests the state of the spec's process. */
bool spec_hands_off(const Brood__ChildSpec *spec);
/* Whether it has hooks.after_stop, or a runtime directory or private /tmp to be removed. */
bool spec_needs_cleanup(const Brood__ChildSpec *spec);
bool spec_can_reload(const Brood__ChildSpec *spec);
/* Whether two specs of one workload ask for the same user. */
bool spec_same_user(const Brood__ChildSpec *one, const Brood__ChildSpec *other);

bool supervisor_check(const Brood__ApplicationSettings *spec, const char *at, struct fault *fault);

/* A copy in canonical form, in which equal specs have equal bytes. For message_free. */
Brood__ApplicationSettings *supervisor_canonical_copy(const Brood__ApplicationSettings *spec);

/* Validates an external name: it needs an address, nonzero ports, meta as for a child, and ttl_ms
 * within its limits. */
bool name_spec_check(const Brood__NameSpec *spec, struct fault *fault);
/* Converts a validated NameSpec to its canonical form, in which equal specs have equal bytes. */
void name_spec_canonicalise(Brood__NameSpec *spec);

#endif
