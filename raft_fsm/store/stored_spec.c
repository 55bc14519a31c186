/* stored_spec.c — a spec as the state holds it: packed and shared between records, with copies of
 * the fields that decisions read. */
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/model/arena.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include "raft_fsm/store/records.h"
#include <string.h>

static const struct spec_rare usual_rare = {.retain_ms = -1,
                                            .keep_ms = 604800000,
                                            .files_bytes = LIMIT_FILES_BYTES,
                                            .key_files_bytes = LIMIT_FILES_BYTES,
                                            .keep_runs = 10};

/* With room for `size` packed bytes. */
static struct spec *spec_alloc(const Brood__ChildSpec *message, size_t size)
{
    size_t application_size = strlen(message->application) + 1;
    size_t service_size = message->service != NULL ? strlen(message->service) + 1 : 0;
    size_t total = offsetof(struct spec, packed) + size + application_size + service_size;
    struct spec *spec = g_malloc(MAX(total, sizeof *spec));
    *spec = (struct spec){.size = (uint32_t)size};
    g_atomic_ref_count_init(&spec->references);
    spec->application = memcpy(spec->packed + size, message->application, application_size);
    if (message->service != NULL)
        spec->service =
            memcpy(spec->application + application_size, message->service, service_size);
    return spec;
}

static void spec_copy_secrets(struct spec_rare *rare, const Brood__ChildSpec *message)
{
    if (message->n_secrets == 0) return;
    rare->secrets = g_new0(char *, message->n_secrets + 1);
    for (size_t i = 0; i < message->n_secrets; i++)
        rare->secrets[i] = g_strdup(secret_name(message->secrets[i]));
}

static void spec_copy_blobs(struct spec_rare *rare, const Brood__ChildSpec *message)
{
    g_autoptr(GPtrArray) sums = g_ptr_array_new();
    if (message->image != NULL) g_ptr_array_add(sums, message->image->blob);
    EACH_REPEATED (const Brood__Artifact, artifact, message, artifacts) {
        const char *sum = parameters_blob(message, artifact, PARAMETERS_NONE);
        if (sum != NULL) g_ptr_array_add(sums, (char *)sum);
    }
    if (sums->len == 0) return;
    g_ptr_array_add(sums, NULL);
    rare->blobs = g_strdupv((char **)sums->pdata);
}

static const struct spec_rare *rare_new(const Brood__ChildSpec *message)
{
    struct spec_rare rare = {.retain_ms = message->has_retain_ms ? message->retain_ms : -1,
                             .keep_ms = (uint64_t)spec_saves(message)->keep_ms,
                             .files_bytes = spec_files_bytes(message, false),
                             .key_files_bytes = spec_files_bytes(message, true),
                             .retries = message->retries,
                             .keep_runs = message->keep_runs,
                             .group_count = (uint32_t)message->n_groups,
                             .groups = strings_copy(message->groups, message->n_groups)};
    if (message->limits != NULL) rare.memory_bytes = message->limits->memory_bytes;
    if (message->placement != NULL) rare.follows = g_strdup(message->placement->same_node_as);
    if (message->on_demand != NULL)
        rare.wait_for_sleep_ms = (uint32_t)message->on_demand->wait_for_sleep_ms;
    if (message->expose != NULL) {
        rare.hosts = strings_copy(message->expose->hosts, message->expose->n_hosts);
        rare.expose_timeout_ms = message->expose->timeout_ms;
    }
    spec_copy_blobs(&rare, message);
    spec_copy_secrets(&rare, message);
    rare.stop_before = strings_copy(message->stop_before, message->n_stop_before);
    if (memcmp(&rare, &usual_rare, sizeof rare) == 0) return &usual_rare;
    return g_memdup2(&rare, sizeof rare);
}

static void rare_free(const struct spec_rare *rare)
{
    if (rare == &usual_rare) return;
    g_strfreev(rare->blobs);
    g_strfreev(rare->hosts);
    g_strfreev(rare->secrets);
    g_strfreev(rare->stop_before);
    g_free(rare->follows);
    g_strfreev(rare->groups);
    g_free((void *)rare);
}

static void spec_copy_facts(struct spec *spec, const Brood__ChildSpec *message)
{
    spec->rare = rare_new(message);
    spec->restart = (uint8_t)message->restart;
    spec->partition = (uint8_t)spec_partition(message);
    spec->channel = message->channel;
    spec->exposed = message->expose != NULL;
    bool is_outbound =
        message->isolation == NULL || message->isolation->network == NETWORK(OUTBOUND);
    spec->has_gateway = is_outbound && isolation_is_wanted(message, false);
    spec->key_has_gateway = is_outbound && isolation_is_wanted(message, true);
    spec->may_run_twice = message->may_run_twice;
    spec->scheduled =
        message->schedule != NULL && message->restart == BROOD__RESTART_POLICY__TEMPORARY;
    spec->bound = spec_is_bound(message);
    spec->saved = spec_is_saved(message);
    spec->has_state = spec_has_local_state(message);
    spec->has_shared = spec_has_shared_state(message);
    spec->level = (uint8_t)spec_level(message);
    const Brood__Ready *ready = message->ready;
    spec->has_readiness = spec_checks_readiness(message) || (ready != NULL && ready->stable_ms > 0);
    spec->has_downloads = spec_has_downloads(message);
    spec->has_time_limit = message->has_time_limit_ms;
    spec->hands_off = spec_hands_off(message);
    const Brood__Placement *placement = message->placement;
    spec->apart = placement != NULL && placement->n_apart_from > 0;
    spec->constrained =
        message->image != NULL ||
        (placement != NULL && (placement->n_require > 0 || placement->n_prefer > 0 || spec->apart ||
                               spec->rare->follows != NULL ||
                               placement->strategy != BROOD__PLACEMENT__STRATEGY__SPREAD));
}

struct spec *spec_new(const Brood__ChildSpec *message)
{
    /* Computing the size first would walk all fields twice. */
    uint8_t usual[1024];
    ProtobufCBufferSimple buffer = PROTOBUF_C_BUFFER_SIMPLE_INIT(usual);
    size_t size = brood__child_spec__pack_to_buffer(message, &buffer.base);
    g_assert(buffer.len == size); /* fails only if out of memory */
    struct spec *spec = spec_alloc(message, size);
    memcpy(spec->packed, buffer.data, size);
    if (buffer.must_free_data) g_free(buffer.data);
    spec_copy_facts(spec, message);
    return spec;
}

struct spec *spec_from_packed(const uint8_t *packed, size_t size)
{
    ARENA_SCOPE(arena);
    Brood__ChildSpec *message = brood__child_spec__unpack(&arena.allocator, size, packed);
    if (message == NULL) return NULL;
    struct spec *spec = spec_alloc(message, size);
    if (size > 0) memcpy(spec->packed, packed, size);
    spec_copy_facts(spec, message);
    return spec;
}

bool spec_equal(const struct spec *a, const struct spec *b)
{
    if (a == NULL || b == NULL) return a == b;
    return a == b || (a->size == b->size && memcmp(a->packed, b->packed, a->size) == 0);
}

void spec_unref(struct spec *spec)
{
    if (spec == NULL || !g_atomic_int_dec_and_test(&spec->references)) return;
    rare_free(spec->rare);
    g_free(spec);
}

Brood__ChildSpec *spec_unpack(const struct spec *spec)
{
    return spec_unpack_in(spec, NULL);
}

Brood__ChildSpec *spec_unpack_in(const struct spec *spec, ProtobufCAllocator *allocator)
{
    Brood__ChildSpec *message = brood__child_spec__unpack(allocator, spec->size, spec->packed);
    g_assert(message != NULL); /* it was packed here, or checked by spec_from_packed */
    return message;
}

bool spec_test_change(const struct spec *from, const struct spec *to, spec_change_test *test)
{
    ARENA_SCOPE(arena);
    return test(spec_unpack_in(from, &arena.allocator), spec_unpack_in(to, &arena.allocator));
}

bool spec_in_group(const struct spec *spec, const char *group)
{
    return strings_contain(spec->rare->groups, spec->rare->group_count, group);
}
