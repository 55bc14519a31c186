#include "lib/model/manifest/replica.h"
#include "lib/base/decimal.h"
#include "lib/base/hash.h"
#include "lib/model/file_name.h"
#include "lib/model/limits.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"

#define HASH_DIGITS 8

bool count_is_valid(int32_t count)
{
    return count == COUNT_PER_NODE || count == COUNT_ON_DEMAND ||
           (count >= 0 && count <= LIMIT_MANIFEST_CHILDREN);
}

char *replica_name(const char *service, uint32_t index)
{
    char digits[DECIMAL_SIZE];
    decimal_put(digits, index); /* printf would take most of the time of an apply */
    return g_strconcat(service, "-", digits, NULL);
}

char *replica_name_on_node(const char *service, const char *node)
{
    g_autofree char *whole = g_strconcat(service, "-", node, NULL);
    if (strlen(whole) <= LIMIT_NAME_SIZE) return g_steal_pointer(&whole);
    return g_strdup_printf("%.*s%0*x", LIMIT_NAME_SIZE - HASH_DIGITS, whole, HASH_DIGITS,
                           (uint32_t)hash_string(HASH_INIT, node));
}

bool key_check(const char *key, struct fault *fault)
{
    if (key[0] == '\0' || strlen(key) > LIMIT_KEY_BYTES)
        return fault_set(fault, FAULT_INVALID, "/key", "a key must have 1 to %d bytes",
                         LIMIT_KEY_BYTES);
    /* HTTP clients remove the segments "." and ".." from a path. */
    if (strcmp(key, ".") == 0 || strcmp(key, "..") == 0)
        return fault_set(fault, FAULT_INVALID, "/key", "a key must not be '.' or '..'");
    if (!g_utf8_validate(key, -1, NULL))
        return fault_set(fault, FAULT_INVALID, "/key", "a key must be valid UTF-8");
    for (const char *at = key; *at != '\0'; at = g_utf8_next_char(at))
        if (g_unichar_iscntrl(g_utf8_get_char(at)))
            return fault_set(fault, FAULT_INVALID, "/key",
                             "a key must not contain control characters");
    return true;
}

bool key_check_requested(const char *key, struct fault *fault)
{
    if (strcmp(key, TEMPORARY_KEY) != 0) return key_check(key, fault);
    return fault_set(fault, FAULT_INVALID, "/key",
                     "the key '" TEMPORARY_KEY "' is reserved for trying releases");
}

bool key_name_is_temporary(const char *name)
{
    return g_strcmp0(key_name_key(name), TEMPORARY_KEY) == 0;
}

char *key_name(const char *service, const char *key)
{
    return g_strconcat(service, "/", key, NULL);
}

char *key_name_service(const char *name)
{
    const char *slash = strchr(name, '/');
    return slash != NULL ? g_strndup(name, (gsize)(slash - name)) : NULL;
}

const char *key_name_key(const char *name)
{
    const char *slash = strchr(name, '/');
    return slash != NULL ? slash + 1 : NULL;
}

bool child_name_check(const char *name, const char *field, struct fault *fault)
{
    g_autofree char *service = key_name_service(name);
    if (service == NULL) return name_check(name, field, fault);
    if (!name_check(service, field, fault)) return false;
    if (strlen(service) > LIMIT_ON_DEMAND_NAME_SIZE)
        return fault_set(fault, FAULT_INVALID, field,
                         "the name of an on-demand service has at most %d characters",
                         LIMIT_ON_DEMAND_NAME_SIZE);
    struct fault of_key;
    if (key_check(key_name_key(name), &of_key)) return true;
    return fault_set(fault, FAULT_INVALID, field, "%s", of_key.detail);
}

bool child_name_is_valid(const char *name)
{
    if (key_name_key(name) == NULL) return name_is_valid(name);
    return child_name_check(name, "", NULL);
}

/* Returns the key in the text that follows FILE_NAME_MARK, for g_free; or NULL. */
static char *decode_key(const char *text)
{
    g_autofree char *copy = g_strdup(*text != '\0' ? text + 1 : text);
    if (*text == '-') return g_uri_unescape_string(g_strdelimit(copy, "_", '%'), NULL);
    g_strdelimit(g_strdelimit(copy, "-", '+'), "_", '/');
    g_autofree char *padded = g_strconcat(copy, &"==="[(strlen(copy) + 3) % 4], NULL);
    gsize size;
    g_autofree guchar *key = g_base64_decode(padded, &size);
    return g_strndup((const char *)key, size);
}

char *child_name_of_file(const char *file)
{
    const char *mark = strstr(file, FILE_NAME_MARK);
    if (mark == NULL) return name_is_valid(file) ? g_strdup(file) : NULL;
    g_autofree char *key = decode_key(mark + strlen(FILE_NAME_MARK));
    if (key == NULL) return NULL;
    g_autofree char *name = g_strdup_printf("%.*s/%s", (int)(mark - file), file, key);
    if (!child_name_is_valid(name) || strcmp(file_name_of(name).text, file) != 0) return NULL;
    return g_steal_pointer(&name);
}

bool replica_name_may_be_of(const char *service, const char *name)
{
    size_t size = strlen(service);
    return strncmp(name, service, size) == 0 && (name[size] == '-' || name[size] == '/');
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

char *surge_name(const char *name)
{
    return g_strconcat(name, SURGE_SUFFIX, NULL);
}

char *surge_original_name(const char *surge)
{
    size_t size = strlen(surge);
    if (is_surge_name(surge)) size -= strlen(SURGE_SUFFIX);
    return g_strndup(surge, size);
}

const char *surge_obstacle(const char *name, const Brood__ChildSpec *spec)
{
    if (spec_has_fixed_port(spec, false)) return "both instances would use the same fixed port";
    if (spec_has_local_state(spec) || spec_has_shared_state(spec))
        return "both instances would write to the same state directory";
    if (spec_is_bound(spec))
        return "the child is bound to its data on one node, unless it has 'files: disposable'";
    if (spec_is_saved(spec)) return "its saved files can have only one writer";
    if (spec->process != NULL && spec->process->pid_file != NULL)
        return "both instances would write to the same pid file";
    if (spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return "the child is temporary (restart: temporary)";
    if (strlen(name) + strlen(SURGE_SUFFIX) > LIMIT_NAME_SIZE)
        return "the second instance's name, which ends in '" SURGE_SUFFIX "', would be too long";
    return NULL;
}
