#include "agent/users/account.h"
#include "agent/isolation/node_isolation.h"
#include "agent/users/uid_claims.h"
#include "agent/users/user_records.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/base/threads/waits.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#define ENTRY_BYTES 16384u
#define ENTRY_BYTES_MAX (1u << 22) /* a group has all its members in its entry */

static bool read_number(const char *text, uint32_t *number)
{
    guint64 value;
    if (!g_ascii_string_to_unsigned(text, 10, 0, UINT32_MAX - 1, &value, NULL)) return false;
    *number = (uint32_t)value;
    return true;
}

/* Some name services report a missing entry with these errors. */
static bool is_absent(int result)
{
    return result == ENOENT || result == ESRCH;
}

static bool refuse(struct start_failure *failure, const char *what, const char *name, int result)
{
    const Brood__ChildStatus__Failure bad = BROOD__CHILD_STATUS__FAILURE__BAD_USER;
    *failure = result == 0 || is_absent(result)
                   ? start_failure_of(bad, false, "%s '%s' does not exist", what, name)
                   : start_failure_of(bad, true, "cannot look up %s '%s': %s", what, name,
                                      g_strerror(result));
    return false;
}

/* Looks up `name`, or `uid` if `name` is NULL. *found is NULL if there is no such entry. The
 * entry's strings are stored in *buffer. */
static int find_entry(const char *name, uid_t uid, struct passwd *entry, char **buffer,
                      struct passwd **found)
{
    for (size_t size = ENTRY_BYTES;; size *= 2) {
        *buffer = g_realloc(*buffer, size);
        int result = name != NULL ? getpwnam_r(name, entry, *buffer, size, found)
                                  : getpwuid_r(uid, entry, *buffer, size, found);
        if (result != ERANGE || size >= ENTRY_BYTES_MAX) return result;
    }
}

static bool find_group(const char *name, uint32_t *gid, struct start_failure *failure)
{
    struct group entry, *found = NULL;
    g_autofree char *buffer = NULL;
    int result = ERANGE;
    if (read_number(name, gid)) return true;
    for (size_t size = ENTRY_BYTES; result == ERANGE && size <= ENTRY_BYTES_MAX; size *= 2) {
        buffer = g_realloc(buffer, size);
        result = getgrnam_r(name, &entry, buffer, size, &found);
    }
    if (found == NULL) return refuse(failure, "group", name, result);
    *gid = found->gr_gid;
    return true;
}

static void find_groups(struct account *account)
{
    gid_t groups[WARDEN_GROUPS_MAX];
    int count = WARDEN_GROUPS_MAX;
    if (getgrouplist(account->name, account->gid, groups, &count) < 0) count = WARDEN_GROUPS_MAX;
    for (int i = 0; i < count; i++)
        account->groups[i] = groups[i];
    account->group_count = (uint32_t)count;
}

static bool find(const char *user, struct account *account, struct start_failure *failure)
{
    struct passwd entry, *found = NULL;
    g_autofree char *buffer = NULL;
    const char *colon = user != NULL ? strchr(user, ':') : NULL;
    g_autofree char *name = colon != NULL ? g_strndup(user, (gsize)(colon - user)) : g_strdup(user);
    uint32_t uid = geteuid(), gid;
    bool by_number = name == NULL || read_number(name, &uid);
    int result = find_entry(by_number ? NULL : name, uid, &entry, &buffer, &found);
    if (found == NULL && user != NULL && (!by_number || (result != 0 && !is_absent(result))))
        return refuse(failure, "user", name, result);
    if (found != NULL) gid = found->pw_gid;
    else if (user == NULL) gid = getegid();
    else gid = uid;
    if (colon != NULL) {
        if (!find_group(colon + 1, &gid, failure)) return false;
    }
    *account = (struct account){
        .name = found != NULL ? g_strdup(found->pw_name) : g_strdup_printf("%u", uid),
        .home = g_strdup(found != NULL ? found->pw_dir : "/"),
        .shell =
            g_strdup(found != NULL && found->pw_shell[0] != '\0' ? found->pw_shell : "/bin/sh"),
        .uid = found != NULL ? found->pw_uid : uid,
        .gid = gid,
        .groups = {gid},
        .group_count = 1,
    };
    if (found != NULL && user != NULL) find_groups(account);
    return true;
}

bool account_find(const char *user, struct account *account, struct start_failure *failure)
{
    unsigned wait = waits_begin("looking up user '%s'", user != NULL ? user : "");
    bool found = find(user, account, failure);
    waits_end(wait);
    return found;
}

void account_copy(struct account *copy, const struct account *account)
{
    *copy = *account;
    copy->name = g_strdup(account->name);
    copy->home = g_strdup(account->home);
    copy->shell = g_strdup(account->shell);
}

void account_clear(struct account *account)
{
    g_free(account->name);
    g_free(account->home);
    g_free(account->shell);
    *account = (struct account){.name = NULL};
}

/* ---------------------------------------------------------------- dynamic users */

/* Whether a line of the file has a range that contains `id`. `pattern` captures the first id and
 * the count. */
static bool has_range(const char *path, const char *pattern, uint32_t id)
{
    g_autofree char *text = NULL;
    if (!g_file_get_contents(path, &text, NULL, NULL)) return false;
    g_autoptr(GRegex) regex = g_regex_new(pattern, G_REGEX_MULTILINE | G_REGEX_RAW, 0, NULL);
    g_autoptr(GMatchInfo) match = NULL;
    g_regex_match(regex, text, 0, &match);
    for (; g_match_info_matches(match); g_match_info_next(match, NULL)) {
        g_auto(GStrv) fields = g_match_info_fetch_all(match);
        uint64_t first = g_ascii_strtoull(fields[1], NULL, 10);
        if (id >= first && id - first < g_ascii_strtoull(fields[2], NULL, 10)) return true;
    }
    return false;
}

static bool is_mapped(const char *path, uint32_t id)
{
    if (access(path, F_OK) != 0) return true; /* the kernel has no user namespaces */
    return has_range(path, "^ *([0-9]+) +[0-9]+ +([0-9]+)$", id);
}

static bool is_subordinate(const char *path, uint32_t id)
{
    return has_range(path, ":([0-9]+):([0-9]+)$", id);
}

static bool maps(struct uid_range range)
{
    const uint32_t ends[] = {range.first, range.first + range.count - 1};
    for (size_t i = 0; i < G_N_ELEMENTS(ends); i++)
        if (!is_mapped("/proc/self/uid_map", ends[i]) || !is_mapped("/proc/self/gid_map", ends[i]))
            return false;
    return true;
}

/* An unprivileged container has only 65,536 ids. Returns NULL if it lacks even those. */
static void *choose_range(void *unused)
{
    static const struct uid_range ranges[] = {{DYNAMIC_UID_FIRST, DYNAMIC_UID_COUNT},
                                              {30000, 30000}};
    (void)unused;
    EACH_IN (const struct uid_range, range, ranges, G_N_ELEMENTS(ranges))
        if (maps(*range)) return (void *)range;
    return NULL;
}

static bool check_usage(uint32_t id, bool *is_used, GError **error)
{
    struct passwd user, *found_user = NULL;
    struct group group, *found_group = NULL;
    g_autofree char *buffer = NULL;
    int result = find_entry(NULL, id, &user, &buffer, &found_user);
    /* Another agent on this machine has published it. */
    g_autofree char *own_name = dynamic_user_name(id);
    if (found_user != NULL && strcmp(user.pw_name, own_name) == 0) return true;
    if (result == 0 || is_absent(result))
        result = getgrgid_r(id, &group, buffer, ENTRY_BYTES, &found_group);
    for (size_t size = 2 * ENTRY_BYTES; result == ERANGE && size <= ENTRY_BYTES_MAX; size *= 2) {
        buffer = g_realloc(buffer, size);
        result = getgrgid_r(id, &group, buffer, size, &found_group);
    }
    if (result != 0 && !is_absent(result))
        return error_set(error, ERROR_AGAIN, "cannot look up id %u: %s", id, g_strerror(result));
    if (found_group != NULL && strcmp(group.gr_name, own_name) == 0) found_group = NULL;
    *is_used = found_user != NULL || found_group != NULL || is_subordinate("/etc/subuid", id) ||
               is_subordinate("/etc/subgid", id);
    return true;
}

static bool claim_dynamic(const char *data_dir, const Brood__DynamicUser *user, uint32_t *uid,
                          GError **error)
{
    static GOnce choice = G_ONCE_INIT;
    const struct uid_range *range = g_once(&choice, choose_range, NULL);
    if (range == NULL)
        return error_set(error, ERROR_INVALID, "the agent's user namespace maps too few ids");
    if (user == NULL || user->owner == NULL)
        return error_set(error, ERROR_INVALID, "the servers have not assigned a user");
    g_autofree char *directory = g_build_filename(data_dir, "users", NULL);
    if (user->uid - DYNAMIC_UID_FIRST >= DYNAMIC_UID_COUNT)
        return error_set(error, ERROR_INVALID, "uid %u is outside the dynamic range", user->uid);
    *uid = range->first + (user->uid - DYNAMIC_UID_FIRST) % range->count;
    unsigned wait = waits_begin("reserving a uid for '%s'", user->owner);
    bool claimed = uid_claim(directory, *range, user->owner, check_usage, uid, error);
    waits_end(wait);
    return claimed;
}

static bool find_dynamic(const char *data_dir, const Brood__DynamicUser *user,
                         struct account *account, struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    uint32_t id = 0;
    if (!claim_dynamic(data_dir, user, &id, &error)) {
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_USER,
                                    !error_is(error, ERROR_INVALID),
                                    "cannot give the child a user of its own: %s", error->message);
        return false;
    }
    *account = (struct account){
        .name = dynamic_user_name(id),
        .shell = g_strdup("/bin/sh"),
        .uid = id,
        .gid = id,
        .groups = {id},
        .group_count = 1,
    };
    return true;
}

/* ---------------------------------------------------------------- in other threads */

struct account_lookup {
    char *user; /* NULL: a dynamic one */
    char *data_dir;
    Brood__DynamicUser *dynamic;
    bool is_isolated, has_image;
    struct account account;
    struct start_failure failure;
    bool is_found;
    void (*found)(const struct account *account, const struct start_failure *failure, void *data);
    void *data;
};

/* In a thread. */
static void look_up(void *data)
{
    struct account_lookup *lookup = data;
    if (lookup->user != NULL) {
        lookup->is_found = account_find(lookup->user, &lookup->account, &lookup->failure);
        return;
    }
    const char *obstacle = lookup->is_isolated ? node_isolation_obstacle() : NULL;
    if (obstacle != NULL) {
        lookup->failure =
            start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_USER, false,
                             "cannot isolate the child, because %s; %s", obstacle,
                             lookup->has_image ? "an image cannot run without isolation"
                                               : "to run it unprotected, set 'isolation: false'");
        return;
    }
    lookup->is_found =
        find_dynamic(lookup->data_dir, lookup->dynamic, &lookup->account, &lookup->failure);
    /* An isolated child has its own /etc/passwd. */
    if (lookup->is_found && !lookup->is_isolated) user_records_publish(lookup->account.uid);
}

static void on_done(void *data, bool abandoned)
{
    struct account_lookup *lookup = data;
    if (!abandoned && lookup->found != NULL)
        lookup->found(lookup->is_found ? &lookup->account : NULL, &lookup->failure, lookup->data);
    if (lookup->is_found) account_clear(&lookup->account);
    g_free(lookup->user);
    g_free(lookup->data_dir);
    message_free(lookup->dynamic);
    g_free(lookup);
}

struct account_lookup *account_lookup_begin(
    struct job_pool *pool, const Brood__Assignment *assignment, const char *data_dir,
    void (*found)(const struct account *account, const struct start_failure *failure, void *data),
    void *data)
{
    struct account_lookup *lookup = g_new0(struct account_lookup, 1);
    lookup->user = g_strdup(assignment->spec->user);
    lookup->data_dir = g_strdup(data_dir);
    lookup->has_image = assignment->spec->image != NULL;
    lookup->is_isolated = spec_is_isolated(assignment->spec);
    if (assignment->dynamic_user != NULL)
        lookup->dynamic = message_copy(&assignment->dynamic_user->base);
    lookup->found = found;
    lookup->data = data;
    job_pool_submit(pool, look_up, on_done, lookup);
    return lookup;
}

void account_lookup_cancel(struct account_lookup *lookup)
{
    lookup->found = NULL;
}
