#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/kernel/freezer.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/warden_log.h"
#include <string.h>

/* A process stops only when it leaves the kernel, which a slow fsync can delay for seconds. */
#define FREEZING_MS 10000

enum freeze_state {
    FREEZE_FREE,     /* the place is free */
    FREEZE_FREEZING, /* the agent waits for WARDEN_FROZEN */
    FREEZE_FROZEN,
    FREEZE_BROKEN, /* thawed early; WARDEN_THAW is answered with `result` */
};

struct freeze {
    enum freeze_state state;
    enum warden_freeze_result result;
    const struct process *process; /* what `freezer` holds; NULL: nothing */
    uint64_t begun_ms;
    char name[WARDEN_NAME_SIZE];
};

static struct freeze freezes[WARDEN_FREEZES_MAX];
/* One for each of them. They are large, and most of their pages are never touched. */
static struct freezer freezers[WARDEN_FREEZES_MAX];

#define EACH_FREEZE(each)                                                                          \
    for (struct freeze *each = freezes; each < freezes + WARDEN_FREEZES_MAX; each++)

static struct freezer *freezer_of(const struct freeze *freeze)
{
    return &freezers[freeze - freezes];
}

static struct freeze *find(const char *name)
{
    EACH_FREEZE (freeze)
        if (freeze->state != FREEZE_FREE && strcmp(freeze->name, name) == 0) return freeze;
    return NULL;
}

static struct freeze *find_free(void)
{
    EACH_FREEZE (freeze)
        if (freeze->state == FREEZE_FREE) return freeze;
    return NULL;
}

static void release(struct freeze *freeze)
{
    if (freeze->process != NULL) freezer_close(freezer_of(freeze), freeze->process);
    freeze->process = NULL;
}

static void end_early(struct freeze *freeze, enum warden_freeze_result result)
{
    release(freeze);
    if (freeze->state == FREEZE_FREEZING) {
        freeze->state = FREEZE_FREE;
        link_answer_freeze(WARDEN_FROZEN, freeze->name, result);
    } else if (freeze->state == FREEZE_FROZEN) {
        freeze->state = FREEZE_BROKEN;
        freeze->result = result;
    }
}

static void advance(struct freeze *freeze)
{
    enum freezer_progress progress = FREEZER_FROZEN;
    if (freeze->process != NULL) progress = freezer_advance(freezer_of(freeze), freeze->process);
    if (progress == FREEZER_FAILED) end_early(freeze, WARDEN_FREEZE_FAILED);
    if (progress != FREEZER_FROZEN) return;
    freeze->state = FREEZE_FROZEN;
    link_answer_freeze(WARDEN_FROZEN, freeze->name, WARDEN_FREEZE_OK);
}

void freeze_child(const char *name)
{
    struct freeze *freeze = find_free();
    if (freeze == NULL || find(name) != NULL) {
        log_warning("%s: refused a freeze: there are too many", name);
        link_answer_freeze(WARDEN_FROZEN, name, WARDEN_FREEZE_FAILED);
        return;
    }
    *freeze = (struct freeze){.state = FREEZE_FREEZING, .begun_ms = clock_boot_ms()};
    strcpy(freeze->name, name);
    const struct process *process = table_find_name(name);
    if (process != NULL && process_is_live(process)) {
        if (!freezer_open(freezer_of(freeze), process)) {
            end_early(freeze, WARDEN_FREEZE_FAILED);
            return;
        }
        freeze->process = process;
        loop_wake_at(freeze->begun_ms + FREEZING_MS);
    }
    advance(freeze);
}

void freeze_thaw_child(const char *name)
{
    struct freeze *freeze = find(name);
    enum warden_freeze_result result = WARDEN_FREEZE_INTERRUPTED;
    if (freeze != NULL) {
        bool has_held =
            freeze->state == FREEZE_FROZEN &&
            (freeze->process == NULL || freezer_has_held(freezer_of(freeze), freeze->process));
        if (has_held) result = WARDEN_FREEZE_OK;
        if (freeze->state == FREEZE_BROKEN) result = freeze->result;
        release(freeze);
        freeze->state = FREEZE_FREE;
    }
    link_answer_freeze(WARDEN_THAWED, name, result);
}

void freeze_interrupt(const struct process *process)
{
    struct freeze *freeze = find(process->identity.name);
    if (freeze != NULL) end_early(freeze, WARDEN_FREEZE_INTERRUPTED);
}

void freeze_thaw_all(void)
{
    EACH_FREEZE (freeze) {
        if (freeze->state == FREEZE_FREE) continue;
        release(freeze);
        freeze->state = FREEZE_FREE;
    }
}

void freeze_on_event(const struct process *process)
{
    struct freeze *freeze = find(process->identity.name);
    if (freeze != NULL && freeze->state == FREEZE_FREEZING) advance(freeze);
}

void freeze_on_tick(uint64_t now_ms)
{
    EACH_FREEZE (freeze) {
        if (freeze->process == NULL) continue;
        bool is_frozen = freeze->state == FREEZE_FROZEN;
        uint64_t limit_ms = freeze->begun_ms + (is_frozen ? LIMIT_FREEZE_MS : FREEZING_MS);
        if (now_ms < limit_ms) {
            loop_wake_at(limit_ms);
            continue;
        }
        log_warning("%s: thawed because %s", freeze->name,
                    is_frozen ? "the agent took too long" : "a process did not stop in time");
        end_early(freeze, is_frozen ? WARDEN_FREEZE_EXPIRED : WARDEN_FREEZE_STUCK);
    }
}
