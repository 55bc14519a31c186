#include "agent/start/account.h"
#include "agent/session/waits.h"
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#define ENTRY_BYTES 16384u
#define ENTRY_BYTES_MAX (1u << 22) /* a group has all its members in its entry */
/* A private pool, so that stuck look-ups do not use up libuv's threads. */
#define THREADS_MAX 4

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
                   : start_failure_of(bad, true, "%s '%s' cannot be looked up: %s", what, name,
                                      g_strerror(result));
    return false;
}

/* By `name`, or by `uid` when that is NULL. *found is NULL when there is no such entry; what it
 * points at lies in *buffer. */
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
    gid = found != NULL ? found->pw_gid : user == NULL ? getegid() : uid;
    if (colon != NULL && !find_group(colon + 1, &gid, failure)) return false;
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

/* ---------------------------------------------------------------- in other threads */

struct account_lookups {
    gatomicrefcount references; /* the loop's, and one of each look-up */
    GThreadPool *threads;
    uv_async_t done;
    GMutex mutex;    /* never held across a blocking call */
    GQueue finished; /* struct account_lookup * */
    bool closed;
};

struct account_lookup {
    struct account_lookups *lookups;
    char *user;
    struct account account;
    struct start_failure failure;
    bool is_found;
    void (*found)(const struct account *account, const struct start_failure *failure, void *data);
    void *data;
};

static void lookups_unref(struct account_lookups *lookups)
{
    if (!g_atomic_ref_count_dec(&lookups->references)) return;
    g_mutex_clear(&lookups->mutex);
    g_free(lookups);
}

static void lookup_free(struct account_lookup *lookup)
{
    if (lookup->is_found) account_clear(&lookup->account);
    lookups_unref(lookup->lookups);
    g_free(lookup->user);
    g_free(lookup);
}

/* In a thread. */
static void look_up(void *data, void *unused)
{
    struct account_lookup *lookup = data;
    struct account_lookups *lookups = lookup->lookups;
    (void)unused;
    lookup->is_found = account_find(lookup->user, &lookup->account, &lookup->failure);
    g_mutex_lock(&lookups->mutex);
    bool closed = lookups->closed;
    if (!closed) {
        g_queue_push_tail(&lookups->finished, lookup);
        uv_async_send(&lookups->done);
    }
    g_mutex_unlock(&lookups->mutex);
    if (closed) lookup_free(lookup);
}

static struct account_lookup *take_finished(struct account_lookups *lookups)
{
    g_mutex_lock(&lookups->mutex);
    struct account_lookup *lookup = g_queue_pop_head(&lookups->finished);
    g_mutex_unlock(&lookups->mutex);
    return lookup;
}

static void on_done(uv_async_t *async)
{
    struct account_lookups *lookups = async->data;
    struct account_lookup *lookup;
    while ((lookup = take_finished(lookups)) != NULL) {
        if (lookup->found != NULL)
            lookup->found(lookup->is_found ? &lookup->account : NULL, &lookup->failure,
                          lookup->data);
        lookup_free(lookup);
    }
}

struct account_lookup *account_lookup_begin(struct account_lookups *lookups, const char *user,
                                            void (*found)(const struct account *account,
                                                          const struct start_failure *failure,
                                                          void *data),
                                            void *data)
{
    struct account_lookup *lookup = g_new0(struct account_lookup, 1);
    g_atomic_ref_count_inc(&lookups->references);
    lookup->lookups = lookups;
    lookup->user = g_strdup(user);
    lookup->found = found;
    lookup->data = data;
    g_thread_pool_push(lookups->threads, lookup, NULL);
    return lookup;
}

void account_lookup_cancel(struct account_lookup *lookup)
{
    lookup->found = NULL;
}

struct account_lookups *account_lookups_open(uv_loop_t *loop)
{
    struct account_lookups *lookups = g_new0(struct account_lookups, 1);
    g_atomic_ref_count_init(&lookups->references);
    g_mutex_init(&lookups->mutex);
    g_queue_init(&lookups->finished);
    lookups->threads = g_thread_pool_new(look_up, NULL, THREADS_MAX, FALSE, NULL);
    uv_async_init(loop, &lookups->done, on_done);
    uv_unref((uv_handle_t *)&lookups->done);
    lookups->done.data = lookups;
    return lookups;
}

static void on_closed(uv_handle_t *handle)
{
    lookups_unref(handle->data);
}

void account_lookups_close(struct account_lookups *lookups)
{
    struct account_lookup *lookup;
    if (lookups == NULL) return;
    g_mutex_lock(&lookups->mutex);
    lookups->closed = true;
    g_mutex_unlock(&lookups->mutex);
    while ((lookup = take_finished(lookups)) != NULL)
        lookup_free(lookup);
    g_thread_pool_free(lookups->threads, FALSE, FALSE);
    uv_close((uv_handle_t *)&lookups->done, on_closed);
}
