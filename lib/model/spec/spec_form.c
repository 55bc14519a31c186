/* spec_form.c — the canonical form of a spec, in which equal specs have equal bytes; the form that
 * shows every default; and the difference between two specs. */
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <stdlib.h>

#define MAX_SECONDS_DEFAULT 5 /* as in OTP */

static bool canonicalise(ProtobufCMessage *message);

/* Brings one field into its canonical form; false when it is unset after that. */
static bool canonicalise_field(const ProtobufCFieldDescriptor *field, ProtobufCMessage *message)
{
    char *member = (char *)message + field->offset;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        size_t count = JSON_MEMBER(size_t, message, field->quantifier_offset);
        if (count > 1 && json_field_is_map(field))
            message_sort_entries(*(ProtobufCMessage ***)member, count);
        for (size_t i = 0; i < count && field->type == PROTOBUF_C_TYPE_MESSAGE; i++)
            canonicalise((*(ProtobufCMessage ***)member)[i]);
        return count > 0;
    }
    if (field->label == PROTOBUF_C_LABEL_REQUIRED) return true;
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        char **string = (char **)member;
        /* protobuf-c marks an unset string by a pointer to its default value. */
        char *unset = (char *)field->default_value;
        if (*string != NULL && unset != NULL && *string != unset && strcmp(*string, unset) == 0) {
            free(*string);
            *string = unset;
        }
        return *string != NULL && *string != unset;
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        ProtobufCMessage **part = (ProtobufCMessage **)member;
        if (*part == NULL) return false;
        if (!canonicalise(*part)) g_clear_pointer(part, message_free);
        return *part != NULL;
    }
    protobuf_c_boolean *has = &JSON_MEMBER(protobuf_c_boolean, message, field->quantifier_offset);
    if (*has && field->default_value != NULL &&
        memcmp(member, field->default_value, message_value_size(field)) == 0) {
        *has = 0;
    }
    return *has;
}

static bool canonicalise(ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    bool any = false;
    for (unsigned i = 0; i < type->n_fields; i++)
        if (canonicalise_field(&type->fields[i], message)) any = true;
    return any;
}

static int compare_codes(const void *a, const void *b)
{
    int32_t x = *(const int32_t *)a, y = *(const int32_t *)b;
    return (x > y) - (x < y);
}

/* Also removes duplicates. */
static void sort_names(char **names, size_t *count)
{
    if (*count < 2) return;
    qsort(names, *count, sizeof names[0], compare_strings);
    size_t kept = 1;
    for (size_t i = 1; i < *count; i++)
        if (strcmp(names[i], names[kept - 1]) == 0) free(names[i]);
        else names[kept++] = names[i];
    *count = kept;
}

/* Drops 0, which always counts as success. */
static void sort_exit_codes(Brood__ChildSpec *spec)
{
    size_t kept = 0;
    if (spec->n_success_exit_codes > 1) {
        qsort(spec->success_exit_codes, spec->n_success_exit_codes,
              sizeof spec->success_exit_codes[0], compare_codes);
    }
    for (size_t i = 0; i < spec->n_success_exit_codes; i++) {
        int32_t code = spec->success_exit_codes[i];
        if (code != 0 && (kept == 0 || spec->success_exit_codes[kept - 1] != code))
            spec->success_exit_codes[kept++] = code;
    }
    spec->n_success_exit_codes = kept;
    if (kept == 0) g_clear_pointer(&spec->success_exit_codes, free);
}

/* 022 and 0022 are the same. */
static void write_umask(Brood__ChildSpec *spec)
{
    /* protobuf-c marks an unset string by a pointer to its default value. */
    if (spec->umask == NULL || spec->umask == brood__child_spec__umask__default_value) return;
    char *whole = g_strdup_printf("%04o", (unsigned)strtoul(spec->umask, NULL, 8));
    free(spec->umask);
    spec->umask = whole;
}

/* /srv/ and /srv are the same; / is the default working directory, except with isolation. */
static void write_directory(Brood__ChildSpec *spec)
{
    if (spec->cwd == NULL) return;
    size_t size = strlen(spec->cwd);
    while (size > 1 && spec->cwd[size - 1] == '/')
        spec->cwd[--size] = '\0';
    if (size > 1 || isolation_is_wanted(spec, true)) return;
    g_clear_pointer(&spec->cwd, free);
}

Brood__Ready__Type spec_ready_type(const Brood__Ready *ready)
{
    if (!ready->has_type && ready->n_command > 0) return BROOD__READY__TYPE__COMMAND;
    return !ready->has_type && ready->port != NULL ? BROOD__READY__TYPE__HTTP : ready->type;
}

Brood__Health__Type spec_health_type(const Brood__Health *health)
{
    return !health->has_type && health->n_command > 0 ? BROOD__HEALTH__TYPE__COMMAND : health->type;
}

static void write_check_types(Brood__ChildSpec *spec)
{
    if (spec->ready != NULL) {
        spec->ready->type = spec_ready_type(spec->ready);
        spec->ready->has_type = spec->ready->type != BROOD__READY__TYPE__NONE;
    }
    if (spec->health != NULL) {
        spec->health->type = spec_health_type(spec->health);
        spec->health->has_type = spec->health->type != BROOD__HEALTH__TYPE__HTTP;
    }
}

/* The proxy must not get a process before it listens. */
static void write_exposed_check(Brood__ChildSpec *spec)
{
    if (spec->expose == NULL) return;
    if (spec->ready == NULL) spec->ready = message_new(&brood__ready__descriptor);
    Brood__Ready *ready = spec->ready;
    if (ready->type == BROOD__READY__TYPE__NONE) MESSAGE_SET(ready, type, BROOD__READY__TYPE__TCP);
    bool needs_port =
        ready->type == BROOD__READY__TYPE__TCP || ready->type == BROOD__READY__TYPE__HTTP;
    if (needs_port && ready->port == NULL) ready->port = g_strdup(spec->expose->port);
}

void spec_canonicalise(Brood__ChildSpec *spec)
{
    if (spec->schedule != NULL) MESSAGE_SET(spec, restart, BROOD__RESTART_POLICY__TEMPORARY);
    sort_names(spec->groups, &spec->n_groups);
    sort_names(spec->local_ports, &spec->n_local_ports);
    sort_names(spec->stop_before, &spec->n_stop_before);
    sort_names(spec->success_signals, &spec->n_success_signals);
    sort_exit_codes(spec);
    write_umask(spec);
    write_directory(spec);
    if (spec->restart == BROOD__RESTART_POLICY__TEMPORARY && spec->retries == 0)
        spec->has_retries = false; /* the default of a job */
    if (spec->saves != NULL && !spec->saves->durable_responses == !spec->channel)
        spec->saves->has_durable_responses = spec->saves->durable_responses = false;
    canonicalise(&spec->base);
    write_check_types(spec);
    write_exposed_check(spec);
}

Brood__ApplicationSettings *supervisor_canonical_copy(const Brood__ApplicationSettings *spec)
{
    Brood__ApplicationSettings known = *spec;
    known.base.n_unknown_fields = 0;
    if (!spec->has_max_seconds) known.max_seconds = MAX_SECONDS_DEFAULT;
    known.has_max_seconds = spec->has_max_restarts;
    Brood__ApplicationSettings *copy = message_copy(&known.base);
    canonicalise(&copy->base);
    copy->has_strategy = copy->has_on_limit = true; /* responses always show these */
    return copy;
}

void name_spec_canonicalise(Brood__NameSpec *spec)
{
    spec->has_ttl_ms = true;
    message_sort_entries(spec->ports, spec->n_ports);
    message_sort_entries(spec->meta, spec->n_meta);
}

static void *allocate(ProtobufCAllocator *arena, size_t size)
{
    return arena != NULL ? arena->alloc(arena->allocator_data, size) : g_malloc(size);
}

static void *or_default(void *part, const ProtobufCMessageDescriptor *type,
                        ProtobufCAllocator *arena)
{
    if (part != NULL) return part;
    part = allocate(arena, type->sizeof_message);
    protobuf_c_message_init(type, part);
    return part;
}

void spec_fill_defaults_in(Brood__ChildSpec *spec, ProtobufCAllocator *arena)
{
    spec->backoff = or_default(spec->backoff, &brood__backoff__descriptor, arena);
    spec->restart_limit = or_default(spec->restart_limit, &brood__restart_limit__descriptor, arena);
    spec->ready = or_default(spec->ready, &brood__ready__descriptor, arena);
    spec->placement = or_default(spec->placement, &brood__placement__descriptor, arena);
    spec->logs = or_default(spec->logs, &brood__log_limits__descriptor, arena);
    size_t count = spec->n_success_exit_codes;
    if (count > 0 && spec->success_exit_codes[0] == 0) return;
    int32_t *codes = allocate(arena, (count + 1) * sizeof *codes);
    codes[0] = 0;
    if (count > 0) memcpy(codes + 1, spec->success_exit_codes, count * sizeof *codes);
    if (arena == NULL) g_free(spec->success_exit_codes);
    spec->success_exit_codes = codes;
    spec->n_success_exit_codes = count + 1;
}

void spec_fill_defaults(Brood__ChildSpec *spec)
{
    spec_fill_defaults_in(spec, NULL);
}
