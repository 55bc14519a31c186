#include "agent/local_data/owner_change.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>

struct owner_change {
    char *path;
    struct ownership wanted;
    struct account account;
    int cancelled; /* atomic */
    void (*done)(const struct account *account, void *data);
    void *data;
};

static void run(void *data)
{
    struct owner_change *change = data;
    if (g_atomic_int_get(&change->cancelled)) return;
    autoclose int directory = open(change->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0 || !ownership_change(directory, &change->wanted))
        g_warning("cannot change the owner of all files in '%s' to uid %u: %s", change->path,
                  change->wanted.uid, g_strerror(errno));
}

static void on_done(void *data, bool abandoned)
{
    struct owner_change *change = data;
    if (!abandoned && !g_atomic_int_get(&change->cancelled))
        change->done(&change->account, change->data);
    account_clear(&change->account);
    g_free(change->path);
    g_free(change);
}

struct owner_change *owner_change_begin(struct job_pool *pool, const char *path,
                                        const Brood__ChildSpec *spec, const struct account *account,
                                        void (*done)(const struct account *account, void *data),
                                        void *data)
{
    struct owner_change *change = g_new(struct owner_change, 1);
    *change = (struct owner_change){.path = g_strdup(path),
                                    .wanted = data_directory_ownership(spec, account),
                                    .done = done,
                                    .data = data};
    account_copy(&change->account, account);
    job_pool_submit(pool, run, on_done, change);
    return change;
}

void owner_change_cancel(struct owner_change *change)
{
    g_atomic_int_set(&change->cancelled, true);
}
