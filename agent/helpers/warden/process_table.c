#include "agent/helpers/warden/process_table.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/hash.h"
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define BUCKETS 1024u

static_assert(LIMIT_NODE_CHILDREN < UINT16_MAX, "slots are kept in 16 bits");

static alignas(4096) struct {
    unsigned used, freed;                       /* `used`: the highest slot ever taken */
    uint16_t by_name[BUCKETS], by_pid[BUCKETS]; /* slots; 0 ends a chain */
    struct process processes[LIMIT_NODE_CHILDREN];
    struct process_end ends[LIMIT_NODE_CHILDREN];
    uint16_t free_slots[LIMIT_NODE_CHILDREN]; /* a stack */
} table;

static uint16_t *name_chain(const char *name)
{
    uint64_t hash = hash_string(HASH_INIT, name);
    return &table.by_name[(hash ^ hash >> 32) % BUCKETS];
}

static uint16_t *pid_chain(pid_t pid)
{
    return &table.by_pid[(uint32_t)pid % BUCKETS];
}

static struct process *oldest_ended(void)
{
    struct process *oldest = NULL;
    TABLE_EACH (process) {
        if (process->state != PROCESS_ENDED) continue;
        if (oldest == NULL || process->end->ended_ms < oldest->end->ended_ms) oldest = process;
    }
    return oldest;
}

struct process *table_insert(const struct warden_identity *identity,
                             void (*evict)(struct process *process))
{
    warden_assert(table_find_name(identity->name) == NULL);
    if (table.freed == 0 && table.used == LIMIT_NODE_CHILDREN) {
        struct process *oldest = oldest_ended();
        if (oldest == NULL) return NULL;
        evict(oldest);
        table_remove(oldest);
    }
    uint32_t slot;
    if (table.freed > 0) {
        table.freed--;
        slot = table.free_slots[table.freed];
    } else {
        table.used++;
        slot = table.used;
    }
    struct process *process = &table.processes[slot - 1];
    *process = (struct process){
        .identity = *identity,
        .output = {-1, -1},
        .notify = -1,
        .channel = -1,
        .channel_peer = -1,
        .connection = -1,
        .outcome = -1,
        .events = -1,
        .end = &table.ends[slot - 1],
    };
    process->identity.slot = slot;
    uint16_t *chain = name_chain(process->identity.name);
    process->next_by_name = *chain;
    *chain = (uint16_t)slot;
    return process;
}

void table_remove(struct process *process)
{
    warden_assert(process->identity.slot != 0);
    table_unset_pid(process);
    uint16_t slot = (uint16_t)process->identity.slot;
    uint16_t *link = name_chain(process->identity.name);
    while (*link != slot)
        link = &table.processes[*link - 1].next_by_name;
    *link = process->next_by_name;
    *process->end = (struct process_end){0};
    process->state = PROCESS_FREE;
    process->identity.slot = 0;
    table.free_slots[table.freed++] = slot;
}

void table_set_pid(struct process *process, pid_t pid)
{
    process->pid = pid;
    uint16_t *chain = pid_chain(pid);
    process->next_by_pid = *chain;
    *chain = (uint16_t)process->identity.slot;
}

void table_unset_pid(struct process *process)
{
    for (uint16_t *link = pid_chain(process->pid); *link != 0;
         link = &table.processes[*link - 1].next_by_pid) {
        if (*link != process->identity.slot) continue;
        *link = process->next_by_pid;
        return;
    }
}

struct process *table_find_name(const char *name)
{
    for (uint16_t slot = *name_chain(name); slot != 0;
         slot = table.processes[slot - 1].next_by_name)
        if (strcmp(table.processes[slot - 1].identity.name, name) == 0)
            return &table.processes[slot - 1];
    return NULL;
}

struct process *table_find(const struct warden_identity *identity)
{
    struct process *process = table_find_name(identity->name);
    if (process == NULL || process->identity.epoch != identity->epoch ||
        process->identity.incarnation != identity->incarnation) {
        return NULL;
    }
    return process;
}

struct process *table_find_pid(pid_t pid)
{
    for (uint16_t slot = *pid_chain(pid); slot != 0; slot = table.processes[slot - 1].next_by_pid)
        if (table.processes[slot - 1].pid == pid) return &table.processes[slot - 1];
    return NULL;
}

struct process *table_find_slot(uint32_t slot)
{
    if (slot == 0 || slot > table.used || table.processes[slot - 1].identity.slot == 0) return NULL;
    return &table.processes[slot - 1];
}

struct process *table_next(const struct process *process)
{
    for (size_t i = process == NULL ? 0 : (size_t)(process - table.processes) + 1; i < table.used;
         i++)
        if (table.processes[i].identity.slot != 0) return &table.processes[i];
    return NULL;
}

unsigned table_count(void)
{
    return table.used - table.freed;
}

void table_set_inherited(bool inherited)
{
    uintptr_t page = (uintptr_t)getpagesize(), start = (uintptr_t)&table;
    uintptr_t first = (start + page - 1) / page * page, end = (start + sizeof table) / page * page;
    madvise((void *)first, end - first, inherited ? MADV_DOFORK : MADV_DONTFORK);
}
