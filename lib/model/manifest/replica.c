#include "lib/model/manifest/replica.h"
#include "lib/base/hash.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <string.h>

#define HASH_DIGITS 8

bool count_is_valid(int32_t count)
{
    return count == COUNT_PER_NODE || (count >= 0 && count <= LIMIT_MANIFEST_CHILDREN);
}

char *replica_name(const char *service, uint32_t index)
{
    char digits[sizeof "4294967295"];
    char *first = digits + sizeof digits - 1;
    *first = '\0';
    do { /* printf would take most of the time of an apply */
        *--first = (char)('0' + index % 10);
        index /= 10;
    } while (index > 0);
    return g_strconcat(service, "-", first, NULL);
}

char *replica_name_on_node(const char *service, const char *node)
{
    g_autofree char *whole = g_strconcat(service, "-", node, NULL);
    if (strlen(whole) <= LIMIT_NAME_SIZE) return g_steal_pointer(&whole);
    return g_strdup_printf("%.*s%0*x", LIMIT_NAME_SIZE - HASH_DIGITS, whole, HASH_DIGITS,
                           (uint32_t)hash_string(HASH_INIT, node));
}

int64_t replica_index(const char *service, const char *name)
{
    size_t size = strlen(service);
    if (strncmp(name, service, size) != 0 || name[size] != '-') return -1;
    const char *digits = name + size + 1;
    if (digits[0] == '\0' || (digits[0] == '0' && digits[1] != '\0')) return -1;
    int64_t index = 0;
    for (; g_ascii_isdigit(*digits) && index <= LIMIT_CHILDREN; digits++)
        index = index * 10 + (*digits - '0');
    return *digits == '\0' ? index : -1;
}

bool replica_is_within(const char *service, int32_t count, const char *name)
{
    if (count == COUNT_PER_NODE)
        return g_str_has_prefix(name, service) && name[strlen(service)] == '-' &&
               strlen(name) <= LIMIT_NAME_SIZE;
    int64_t index = replica_index(service, name);
    return index >= 0 && index < count;
}

const char *surge_obstacle(const char *name, const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_ports; i++)
        if (spec->ports[i]->value != 0) return "both instances would use the same fixed port";
    if (spec_has_state_directory(spec))
        return "both instances would write to the same state directory";
    if (spec_is_bound(spec)) return "the child is bound to its data on one node";
    if (spec->process != NULL && spec->process->pid_file != NULL)
        return "both instances would write to the same pid file";
    if (spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return "the child is temporary (restart: temporary)";
    if (strlen(name) + strlen(SURGE_SUFFIX) > LIMIT_NAME_SIZE)
        return "the second instance's name, which ends in '" SURGE_SUFFIX "', would be too long";
    return NULL;
}
