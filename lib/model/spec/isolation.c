#include "lib/model/spec/isolation.h"
#include "lib/base/each.h"
#include "lib/model/limits.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <string.h>

#define KEY_MEMORY_BYTES (512ull << 20)
#define KEY_PIDS 512
#define KEY_DISK_BYTES (1ull << 30)
#define KEY_OUTPUT_RATE_BYTES (256ull << 10)

char *dynamic_user_name(uint32_t uid)
{
    return g_strdup_printf("brood-%u", uid);
}

bool spec_has_own_user(const Brood__ChildSpec *spec)
{
    return spec_is_isolated(spec) || spec->user_of != NULL ||
           !application_is_named(spec->application);
}

/* ---------------------------------------------------------------- who is isolated */

bool spec_is_isolated(const Brood__ChildSpec *spec)
{
    return spec->image != NULL || (spec->isolation != NULL && spec->isolation->enabled);
}

bool spec_has_private_network(const Brood__ChildSpec *spec)
{
    if (!spec_is_isolated(spec)) return false;
    return spec->isolation == NULL || spec->isolation->network != NETWORK(HOST);
}

bool isolation_is_wanted(const Brood__ChildSpec *spec, bool is_key)
{
    if (spec->isolation != NULL || spec->image != NULL) return spec_is_isolated(spec);
    return is_key && spec->expose != NULL;
}

bool isolation_hides_exposed_port(const Brood__ChildSpec *spec, bool is_key)
{
    if (spec->expose == NULL || spec->expose->publish) return false;
    if (spec->isolation != NULL && spec->isolation->network == NETWORK(HOST)) return false;
    EACH_REPEATED (const char, label, spec, local_ports)
        if (expose_has_port(spec, label)) return false;
    return isolation_is_wanted(spec, is_key);
}

bool spec_port_is_private(const Brood__ChildSpec *spec, const char *label)
{
    return expose_has_port(spec, label) && isolation_hides_exposed_port(spec, false);
}

bool spec_has_fixed_port(const Brood__ChildSpec *spec, bool is_key)
{
    bool is_hidden = isolation_hides_exposed_port(spec, is_key);
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (port->value != 0 && !(is_hidden && expose_has_port(spec, port->key))) return true;
    return false;
}

bool registration_is_secured(const Brood__AgentRegistration *node)
{
    return node->http_key != NULL;
}

bool isolation_applies(const Brood__ChildSpec *spec, bool is_key,
                       const Brood__AgentRegistration *node)
{
    if (spec->image != NULL) return true;
    if (registration_is_secured(node)) return isolation_is_wanted(spec, is_key);
    return spec_is_isolated(spec) && node->isolation_obstacle == NULL;
}

/* ---------------------------------------------------------------- paths */

bool isolation_replaces_path(const Brood__ChildSpec *spec, const char *path)
{
    g_autofree char *top = g_canonicalize_filename(path, "/");
    top[1 + strcspn(top + 1, "/")] = '\0';
    return g_str_equal(top, ISOLATION_DATA_PATH) ||
           (spec->n_artifacts > 0 && g_str_equal(top, ISOLATION_ARTIFACTS_PATH));
}

const char *isolation_data_path(const Brood__ChildSpec *spec)
{
    return spec->image != NULL ? spec->image->data_path : ISOLATION_DATA_PATH;
}

/* ---------------------------------------------------------------- limits */

Brood__Limits isolation_limits(const Brood__ChildSpec *spec, bool is_isolated_key)
{
    Brood__Limits limits = BROOD__LIMITS__INIT;
    if (spec->limits != NULL) limits = *spec->limits;
    if (!is_isolated_key) return limits;
    if (!limits.has_memory_bytes) limits.memory_bytes = KEY_MEMORY_BYTES;
    if (!limits.has_pids) limits.pids = KEY_PIDS;
    if (!limits.has_disk_bytes) limits.disk_bytes = KEY_DISK_BYTES;
    if (!limits.has_output_rate_bytes) limits.output_rate_bytes = KEY_OUTPUT_RATE_BYTES;
    return limits;
}

bool spec_is_key(const Brood__ChildSpec *spec)
{
    return strchr(spec->name, '/') != NULL; /* SERVICE/KEY */
}

bool spec_is_isolated_key(const Brood__ChildSpec *spec)
{
    return spec_is_isolated(spec) && spec_is_key(spec);
}

uint64_t spec_files_bytes(const Brood__ChildSpec *spec, bool is_key)
{
    uint64_t bytes = isolation_limits(spec, is_key && isolation_is_wanted(spec, true)).disk_bytes;
    return bytes != 0 ? MIN(bytes, LIMIT_FILES_BYTES) : LIMIT_FILES_BYTES;
}

Brood__Limits spec_limits(const Brood__ChildSpec *spec)
{
    return isolation_limits(spec, spec_is_isolated_key(spec));
}
