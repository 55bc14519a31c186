#include "agent/saves/freeze.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/processes/process_owner.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/kcmp.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ATTEMPTS_MAX 5  /* of a freeze that is interrupted before it is complete */
#define HELD_MAX 200000 /* mappings and descriptors in one listing */

enum freeze_step { STEP_WAITING, STEP_FREEZING, STEP_FROZEN, STEP_THAWING };

struct freeze {
    struct freezes *freezes;
    char *name;
    enum freeze_step step;
    unsigned attempts;
    freeze_done *done; /* of the current step */
    void *data;
};

struct freezes {
    const struct warden_facts *warden;
    struct child_checks *checks;
    GHashTable *active; /* name → struct freeze that the warden knows of */
    GQueue waiting;
};

/* ---------------------------------------------------------------- freezes */

static void freeze_free(void *data)
{
    struct freeze *freeze = data;
    g_free(freeze->name);
    g_free(freeze);
}

struct freezes *freezes_new(const struct warden_facts *warden, struct child_checks *checks)
{
    struct freezes *freezes = g_new(struct freezes, 1);
    *freezes = (struct freezes){.warden = warden, .checks = checks};
    freezes->active = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, freeze_free);
    return freezes;
}

void freezes_free(struct freezes *freezes)
{
    if (freezes == NULL) return;
    g_hash_table_unref(freezes->active);
    g_queue_clear_full(&freezes->waiting, freeze_free);
    g_free(freezes);
}

/* Sending fails only if the warden has died, and the agent then ends too. */
static void send_request(const struct freeze *freeze, enum warden_message_kind kind)
{
    struct warden_link *link = freeze->freezes->warden->link;
    if (link != NULL) warden_link_freeze(link, kind, freeze->name);
}

static void begin_waiting(struct freezes *freezes)
{
    GList *next = freezes->waiting.head;
    while (next != NULL && g_hash_table_size(freezes->active) < WARDEN_FREEZES_MAX) {
        GList *link = next;
        struct freeze *freeze = link->data;
        next = link->next;
        if (g_hash_table_contains(freezes->active, freeze->name)) continue;
        g_queue_delete_link(&freezes->waiting, link);
        g_hash_table_insert(freezes->active, freeze->name, freeze);
        freeze->step = STEP_FREEZING;
        child_checks_set_frozen(freezes->checks, freeze->name, true);
        send_request(freeze, WARDEN_FREEZE);
    }
}

struct freeze *freeze_begin(struct freezes *freezes, const char *name, freeze_done *frozen,
                            void *data)
{
    struct freeze *freeze = g_new(struct freeze, 1);
    *freeze =
        (struct freeze){.freezes = freezes, .name = g_strdup(name), .done = frozen, .data = data};
    g_queue_push_tail(&freezes->waiting, freeze);
    if (freezes->warden->link != NULL) begin_waiting(freezes); /* otherwise the agent is closing */
    return freeze;
}

void freeze_end(struct freeze *freeze, freeze_done *thawed, void *data)
{
    g_assert(freeze->step == STEP_FROZEN);
    freeze->step = STEP_THAWING;
    freeze->done = thawed;
    freeze->data = data;
    send_request(freeze, WARDEN_THAW);
}

static const char *error_of(uint32_t result)
{
    switch (result) {
    case WARDEN_FREEZE_OK: return NULL;
    case WARDEN_FREEZE_INTERRUPTED: return "a process ran while its files were being read";
    case WARDEN_FREEZE_EXPIRED: return "reading its files took too long";
    case WARDEN_FREEZE_STUCK: return "one of its processes could not be paused in time";
    default: return "its processes cannot be paused; see the agent's log";
    }
}

static void finish(struct freeze *freeze, const char *error)
{
    struct freezes *freezes = freeze->freezes;
    child_checks_set_frozen(freezes->checks, freeze->name, false);
    g_hash_table_steal(freezes->active, freeze->name);
    begin_waiting(freezes);
    freeze->done(error, freeze->data);
    freeze_free(freeze);
}

void freezes_on_response(struct freezes *freezes, const struct warden_freeze *message)
{
    struct freeze *freeze = g_hash_table_lookup(freezes->active, message->name);
    enum freeze_step expected =
        message->header.kind == WARDEN_FROZEN ? STEP_FREEZING : STEP_THAWING;
    if (freeze == NULL || freeze->step != expected) {
        g_warning("unexpected response to a freeze name=%s", message->name);
        return;
    }
    freeze->attempts++;
    if (freeze->step == STEP_FREEZING && message->result == WARDEN_FREEZE_OK) {
        freeze->step = STEP_FROZEN;
        freeze->done(NULL, freeze->data);
    } else if (freeze->step == STEP_FREEZING && message->result == WARDEN_FREEZE_INTERRUPTED &&
               freeze->attempts < ATTEMPTS_MAX) {
        send_request(freeze, WARDEN_FREEZE);
    } else {
        finish(freeze, error_of(message->result));
    }
}

/* ---------------------------------------------------------------- held files */

struct child_processes {
    struct process_owner owner; /* borrows the next two */
    char *name, *cgroup;
};

struct child_processes *child_processes_new(const struct warden_facts *warden,
                                            const struct manager *manager, const char *name)
{
    const Brood__ChildStatus *status = manager_status(manager, name);
    const Brood__Assignment *assignment = manager_assignment(manager, name);
    if (status == NULL || !manager_is_alive(manager, name, status->epoch)) return NULL;
    struct child_processes *processes = g_new(struct child_processes, 1);
    processes->name = g_strdup(name);
    processes->cgroup = g_strdup(warden->cgroup);
    processes->owner = (struct process_owner){
        .cgroup = processes->cgroup,
        .ends_with_lease = assignment == NULL || spec_ends_with_lease(assignment->spec),
        .name = processes->name,
        .epoch = status->epoch,
        .incarnation = status->incarnation,
        .pid = status->pid,
    };
    return processes;
}

void child_processes_free(struct child_processes *processes)
{
    if (processes == NULL) return;
    g_free(processes->name);
    g_free(processes->cgroup);
    g_free(processes);
}

static void add_pid(pid_t pid, void *data)
{
    GArray *pids = data;
    EACH_ELEMENT (const pid_t, known, pids)
        if (*known == pid) return;
    g_array_append_val(pids, pid);
}

struct orphan_search {
    uint64_t tag;
    GArray *pids;
};

static void add_if_tagged(pid_t pid, void *data)
{
    const struct orphan_search *search = data;
    if (process_tag_get(pid) == search->tag) add_pid(pid, search->pids);
}

/* Also finds descendants that have left the cgroup or the session. */
static GArray *find_pids(const struct process_owner *owner)
{
    GArray *pids = process_owner_pids(owner);
    if (owner->pid <= 0) return pids;
    add_pid(owner->pid, pids);
    struct orphan_search search = {.tag = process_tag_get(owner->pid), .pids = pids};
    if (owner->cgroup == NULL && search.tag != 0 && search.tag != process_tag_get(getpid()))
        proc_each_child(proc_parent(owner->pid), add_if_tagged, &search);
    for (guint i = 0; i < pids->len; i++)
        proc_each_child(g_array_index(pids, pid_t, i), add_pid, pids);
    return pids;
}

struct held_search {
    struct held_files *held;
    pid_t read_thread; /* of the current process, whose files have been read; or 0 */
    unsigned count;    /* of the mappings and descriptors so far */
};

/* Processes can share a large table of descriptors at no cost to themselves. Returns whether the
 * search continues. */
static bool count_held(struct held_search *search)
{
    if (++search->count > HELD_MAX) search->held->is_unknown = true;
    return !search->held->is_unknown;
}

static void note_failure(struct held_search *search)
{
    if (errno != ENOENT && errno != ESRCH) search->held->is_unknown = true;
}

static void read_mappings(pid_t thread, struct held_search *search)
{
    struct lines lines;
    if (!proc_open_lines(thread, "maps", &lines)) {
        note_failure(search);
        return;
    }
    char line[128], mode[8], digits[24];
    while (count_held(search) && lines_next(&lines, line, sizeof line)) {
        enum { MODE_FIELD = 1, INODE_FIELD = 4 };
        search->read_thread = thread;
        if (!line_field(line, MODE_FIELD, mode, sizeof mode) || strchr(mode, 's') == NULL) continue;
        if (!line_field(line, INODE_FIELD, digits, sizeof digits)) continue;
        uint64_t inode = g_ascii_strtoull(digits, NULL, 10);
        g_array_append_val(search->held->open, inode);
        g_array_append_val(strchr(mode, 'w') != NULL ? search->held->mapped : search->held->guarded,
                           inode);
        if (strstr(line, " /[aio]") != NULL) search->held->uses_aio = true;
    }
    lines_close(&lines);
}

/* It asks no other file system, which might hang. */
static bool read_descriptor(int directory, const char *name, void *data)
{
    struct held_search *search = data;
    struct statx status;
    if (statx(directory, name, AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO, &status) != 0)
        return count_held(search);
    uint64_t inode = status.stx_ino;
    if (S_ISREG(status.stx_mode)) g_array_append_val(search->held->open, inode);
    return count_held(search);
}

/* All threads have the same mappings, but one that has exited shows none. A thread may have
 * descriptors of its own. */
static void read_held(pid_t thread, void *data)
{
    struct held_search *search = data;
    if (search->held->is_unknown) return;
    if (search->read_thread == 0) read_mappings(thread, search);
    else if (syscall(SYS_kcmp, search->read_thread, thread, KCMP_FILES, 0, 0) == 0) return;
    if (search->read_thread == 0) return;
    autoclose int descriptors = proc_open(thread, "fd", O_RDONLY | O_DIRECTORY);
    if (descriptors >= 0) kernel_tree_each_link(descriptors, read_descriptor, search);
    else note_failure(search);
}

void child_processes_list_held(const struct child_processes *processes, struct held_files *held)
{
    g_autoptr(GArray) pids = find_pids(&processes->owner);
    struct held_search search = {.held = held};
    EACH_ELEMENT (const pid_t, pid, pids) {
        search.read_thread = 0;
        if (!proc_each_thread(*pid, read_held, &search)) note_failure(&search);
    }
}
