#include "warden/armed.h"
#include "warden/fence.h"
#include "warden/link.h"
#include "warden/process.h"
#include "warden/start.h"
#include "warden/warden_log.h"
#include "warden/worker.h"
#include <string.h>

struct place {
    bool is_used; /* the start has happened, and `predecessor` is valid */
    struct predecessor predecessor;
    struct warden_start *start; /* in `starts`; it moves when another place is released */
};

static struct place places[WARDEN_ARMED_MAX];
/* Whose each place is; 0: free. Apart from them, so that a search touches one page. */
static uint32_t slots[WARDEN_ARMED_MAX];

/* The messages without gaps, so that few pages are resident: most are far below the limit. */
static struct {
    size_t used;
    uint64_t words[WARDEN_ARMED_MAX * WARDEN_ARM_SIZE_MAX / sizeof(uint64_t)];
} starts;

static size_t words_of(const struct warden_start *start)
{
    return (start->header.size + sizeof(uint64_t) - 1) / sizeof(uint64_t);
}

static struct warden_start *store_start(const struct warden_start *start)
{
    uint64_t *end = &starts.words[starts.used];
    starts.used += words_of(start);
    return memcpy(end, start, start->header.size);
}

static void drop_start(struct warden_start *start)
{
    size_t count = words_of(start);
    starts.used -= count;
    uint64_t *gap = (uint64_t *)start, *end = &starts.words[starts.used];
    memmove(gap, gap + count, (size_t)(end - gap) * sizeof *gap);
    memset(end, 0, count * sizeof *end); /* variables may be secrets */
    for (size_t i = 0; i < WARDEN_ARMED_MAX; i++)
        if (slots[i] != 0 && places[i].start > start)
            places[i].start = (struct warden_start *)((uint64_t *)places[i].start - count);
}

static struct place *find_slot(uint32_t slot)
{
    for (size_t i = 0; i < WARDEN_ARMED_MAX; i++)
        if (slots[i] == slot) return &places[i];
    return NULL;
}

static struct place *place_of(const struct process *process)
{
    return process != NULL ? find_slot(process->identity.slot) : NULL;
}

static struct process *find_incarnation(struct warden_identity identity, uint32_t incarnation)
{
    identity.incarnation = incarnation;
    return table_find(&identity);
}

static void release(struct place *place)
{
    if (place->is_used) {
        process_close_one(&place->predecessor.output[0]);
        process_close_one(&place->predecessor.output[1]);
    }
    drop_start(place->start);
    *place = (struct place){0};
    slots[place - places] = 0;
}

void armed_release(const struct process *process)
{
    struct place *place = place_of(process);
    if (place != NULL) release(place);
}

void armed_keep(const struct warden_start *start)
{
    struct process *process = find_incarnation(start->identity, start->identity.incarnation - 1);
    if (process == NULL || process->state != PROCESS_RUNNING) return; /* its end has crossed this */
    armed_release(process);
    struct place *place = find_slot(0);
    if (place == NULL || start->header.size > WARDEN_ARM_SIZE_MAX) return;
    place->start = store_start(start);
    slots[place - places] = process->identity.slot;
    log_about(&start->identity, "armed");
}

void armed_cancel(const struct warden_identity *identity)
{
    struct place *place = place_of(table_find(identity));
    if (place != NULL && !place->is_used) release(place);
}

void armed_forget(const struct warden_identity *identity)
{
    struct place *place = place_of(find_incarnation(*identity, identity->incarnation + 1));
    if (place != NULL && place->is_used) release(place);
}

void armed_on_new_agent(void)
{
    for (size_t i = 0; i < WARDEN_ARMED_MAX; i++) {
        if (slots[i] == 0) continue;
        if (places[i].is_used) places[i].predecessor.unsent = true;
        else release(&places[i]);
    }
}

struct predecessor *armed_predecessor(const struct process *process)
{
    struct place *place = place_of(process);
    return place != NULL && place->is_used ? &place->predecessor : NULL;
}

static bool has_crashed(const struct process *process)
{
    return process->end->code != 0 && !process->stopping && !process->fenced;
}

/* Its entry is about to be reused, with all that it still had to say. */
static bool is_all_told(const struct process *process)
{
    return link_is_open() && process->unsent == 0 && process->end->lost == 0;
}

bool armed_restart(struct process *process)
{
    struct place *place = place_of(process);
    if (place == NULL || place->is_used) return false;
    if (!has_crashed(process) || !is_all_told(process) || start_refuses_all()) return false;
    if (!fence_allows_start(place->start->ends_with_lease, place->start->shutdown_ms)) return false;
    /* While we were paused the guardian may have fenced it, and it may run elsewhere by now. */
    if (fence_has_lapsed_since(process->started_ms)) return false;
    if (!worker_announce_restart()) return false;
    place->is_used = true;
    place->predecessor = (struct predecessor){
        .message = link_describe_exit(process, WARDEN_RESTARTED),
        .output = {process->output[0], process->output[1]},
        .unsent = true,
    };
    process->output[0] = process->output[1] = -1;
    start_in_place_of(process, place->start);
    /* Only now: the agent that this wakes may take our processor. */
    link_tell(process, NEWS_NONE);
    return true;
}
