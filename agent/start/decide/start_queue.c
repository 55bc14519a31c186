#include "agent/start/decide/start_queue.h"
#include "lib/base/each.h"

#define CORE 1000u
#define WEIGHT_MIN (CORE / 10)
/* A start that takes less than this has delayed nobody, and adds a place. Another removes one. */
#define QUICK_MS 250
#define EXTRA_PLACES_MAX 32u
/* A start loses its place when it has computed for several times as long as is usual in its line.
 */
#define ALLOWANCE_FACTOR 3
#define ALLOWANCE_MIN_MS 1000u
#define ALLOWANCE_UNKNOWN_MS 3000u /* at first; it doubles whenever it proves too short */
#define ALLOWANCE_MAX_MS 15000u
#define ALLOWANCES_MAX 4096
#define REAR_TURN 4        /* one in this many starts of a line is from its rear */
#define ABANDONED_MS 10000 /* without a visitor, after there has been one */
#define REVIEW_MS 20       /* while a start waits */
#define LEISURELY_REVIEW_MS 250
/* Other than a holder of a wanted place, a start is examined after a part of its age. */
#define EXAMINATION_DIVISOR 8
#define EXAMINATION_MIN_MS 100u
#define EXAMINATION_MAX_MS 1000u

enum stage {
    STAGE_FRONT, /* it waits */
    STAGE_REAR,  /* the same, but it has failed before, or its visitors have left */
    STAGE_COMPUTING,
    STAGE_PAUSING, /* it was inactive at one look, which may have been chance */
    STAGE_RESTING, /* it waits for something other than a processor */
};

/* What the admitted starts of a line or of the node hold. */
struct places {
    uint32_t held;  /* the sum of their weights */
    unsigned extra; /* whole places that quick starts have earned */
};

/* It exists while it has starts. */
struct line {
    char *name;
    unsigned starts, turns;
    uint32_t guess_ms;       /* the allowance of its next start, until one has succeeded */
    GSequence *front, *rear; /* struct entry */
    struct places places;
    GList link; /* in queue->lines, while a start waits */
};

struct entry {
    char *name;
    struct line *line;
    uint64_t epoch, arrival;
    uint32_t weight; /* the processor time that it can use, up to one core */
    bool has_failed;
    enum stage stage;
    GSequenceIter *position; /* while it waits */
    uint64_t awaited_ms;     /* 0: no visitor has asked for it */

    /* Once it is admitted. */
    GList link; /* in queue->admitted */
    bool holds_place;
    bool is_slow;      /* it has taken QUICK_MS */
    bool is_delayed;   /* at the last review */
    uint32_t guess_ms; /* its line's, when it was admitted */
    uint64_t admitted_ms, examined_ms;
    uint64_t active_ms, counted_ms; /* how long it has not been resting, and up to when */
    uint64_t excused_ms;            /* the part of `active_ms` that the reviews have dealt with */
    uint64_t own_ms;                /* the part of that which it has not lost to other starts */
};

struct start_queue {
    uint32_t capacity;
    GHashTable *entries;    /* name → struct entry */
    GHashTable *all_lines;  /* name → struct line */
    GHashTable *allowances; /* the name of a line → milliseconds */
    GQueue lines;           /* those in which a start waits, in the order of their turns */
    GQueue admitted;        /* struct entry */
    struct places places;
    uint64_t arrivals, reviewed_ms;
};

/* ---------------------------------------------------------------- places */

/* A single start is never limited by more than its own core. */
static uint32_t usable_capacity(const struct start_queue *queue)
{
    return MAX(queue->capacity, CORE);
}

/* Half as many again as there are cores, so that none is idle between two starts. */
static uint32_t line_share(const struct start_queue *queue)
{
    return usable_capacity(queue) + usable_capacity(queue) / 2;
}

static bool has_room(const struct places *places, uint32_t share)
{
    return places->held < share + places->extra * CORE;
}

/* How long the work of one core takes on a node that has less. */
static uint64_t stretch_ms(const struct start_queue *queue, uint64_t work_ms)
{
    return work_ms * CORE / MIN(queue->capacity, CORE);
}

/* Returns 0 if no start of the line has succeeded. */
static uint64_t learned_ms(const struct start_queue *queue, const struct line *line)
{
    return GPOINTER_TO_SIZE(g_hash_table_lookup(queue->allowances, line->name));
}

static uint64_t allowance_ms(const struct start_queue *queue, const struct entry *entry)
{
    return MIN(learned_ms(queue, entry->line) ?: stretch_ms(queue, entry->guess_ms),
               stretch_ms(queue, ALLOWANCE_MAX_MS));
}

/* Whether it has had far more processor time than a start of its line needs. The lower bound is for
 * a quick program that has become somewhat slower. */
static bool seems_to_spin(const struct start_queue *queue, const struct entry *entry)
{
    uint64_t known_ms = learned_ms(queue, entry->line);
    return known_ms != 0 && entry->own_ms >= MAX(known_ms, stretch_ms(queue, ALLOWANCE_UNKNOWN_MS));
}

/* It at most doubles, so that one unusual key cannot let others keep their places for long. */
static void learn_allowance(struct start_queue *queue, const struct entry *entry)
{
    const char *line = entry->line->name;
    uint64_t next_ms = MAX(ALLOWANCE_FACTOR * entry->active_ms, ALLOWANCE_MIN_MS);
    if (g_hash_table_contains(queue->allowances, line))
        next_ms = MIN(next_ms, 2 * learned_ms(queue, entry->line));
    else if (g_hash_table_size(queue->allowances) >= ALLOWANCES_MAX)
        g_hash_table_remove_all(queue->allowances);
    g_hash_table_insert(queue->allowances, g_strdup(line), GSIZE_TO_POINTER(next_ms));
}

static void set_holding(struct start_queue *queue, struct entry *entry, bool holds_place)
{
    if (entry->holds_place == holds_place) return;
    entry->holds_place = holds_place;
    uint32_t change = holds_place ? entry->weight : -entry->weight;
    entry->line->places.held += change;
    queue->places.held += change;
}

static bool is_active(const struct entry *entry)
{
    return entry->stage == STAGE_COMPUTING || entry->stage == STAGE_PAUSING;
}

static void earn_place(struct places *places)
{
    places->extra = MIN(places->extra + 1, EXTRA_PLACES_MAX);
}

static void forfeit_place(struct places *places)
{
    if (places->extra > 0) places->extra -= 1;
}

/* Counts the time of an admitted start, and takes its place away or gives it back. */
static void update(struct start_queue *queue, struct entry *entry, uint64_t now_ms)
{
    if (is_active(entry)) entry->active_ms += now_ms - entry->counted_ms;
    entry->counted_ms = now_ms;
    bool is_overdue = entry->active_ms >= allowance_ms(queue, entry);
    set_holding(queue, entry, is_active(entry) && !is_overdue);
    if (is_overdue)
        entry->line->guess_ms = CLAMP(2 * entry->guess_ms, entry->line->guess_ms, ALLOWANCE_MAX_MS);
    if (entry->is_slow || now_ms < entry->admitted_ms + QUICK_MS) return;
    entry->is_slow = true;
    forfeit_place(&entry->line->places);
    forfeit_place(&queue->places);
}

/* ---------------------------------------------------------------- lines */

static int compare_entries(const void *first, const void *second, void *data)
{
    const struct entry *one = first, *other = second;
    (void)data;
    if (one->epoch != other->epoch) return one->epoch < other->epoch ? -1 : 1;
    return one->arrival < other->arrival ? -1 : one->arrival > other->arrival;
}

static bool has_waiting(const struct line *line)
{
    return !g_sequence_is_empty(line->front) || !g_sequence_is_empty(line->rear);
}

/* Also moves an entry that waits already. */
static void line_up(struct start_queue *queue, struct entry *entry, enum stage stage)
{
    struct line *line = entry->line;
    if (!has_waiting(line)) g_queue_push_tail_link(&queue->lines, &line->link);
    if (entry->position != NULL) g_sequence_remove(entry->position);
    entry->stage = stage;
    entry->position = g_sequence_insert_sorted(stage == STAGE_FRONT ? line->front : line->rear,
                                               entry, compare_entries, NULL);
}

static void leave_line(struct start_queue *queue, struct entry *entry)
{
    g_sequence_remove(g_steal_pointer(&entry->position));
    if (!has_waiting(entry->line)) g_queue_unlink(&queue->lines, &entry->line->link);
}

static struct entry *first_of(GSequence *entries)
{
    return g_sequence_is_empty(entries) ? NULL : g_sequence_get(g_sequence_get_begin_iter(entries));
}

static bool is_abandoned(const struct entry *entry, uint64_t now_ms)
{
    return entry->awaited_ms != 0 && entry->awaited_ms + ABANDONED_MS <= now_ms;
}

/* A line that holds nothing goes first. It passes over only lines that hold places, which are few.
 */
static struct line *choose_line(const struct start_queue *queue)
{
    if (!has_room(&queue->places, 2 * line_share(queue))) return NULL;
    struct line *chosen = NULL;
    EACH_LINKED (struct line, line, queue->lines.head) {
        if (line->places.held == 0) return line;
        if (chosen == NULL && has_room(&line->places, line_share(queue))) chosen = line;
    }
    return chosen;
}

/* Returns NULL if no start may begin now. */
static struct entry *choose_entry(struct start_queue *queue, uint64_t now_ms)
{
    struct line *line = choose_line(queue);
    if (line == NULL) return NULL;
    while (first_of(line->front) != NULL && is_abandoned(first_of(line->front), now_ms))
        line_up(queue, first_of(line->front), STAGE_REAR);
    struct entry *front = first_of(line->front), *rear = first_of(line->rear);
    bool is_turn_of_rear = line->turns % REAR_TURN == REAR_TURN - 1;
    return front == NULL || (rear != NULL && is_turn_of_rear) ? rear : front;
}

static void line_free(void *data)
{
    struct line *line = data;
    g_sequence_free(line->front);
    g_sequence_free(line->rear);
    g_free(line->name);
    g_free(line);
}

static struct line *find_or_add_line(struct start_queue *queue, const char *name)
{
    struct line *line = g_hash_table_lookup(queue->all_lines, name);
    if (line != NULL) return line;
    line = g_new(struct line, 1);
    *line = (struct line){.name = g_strdup(name),
                          .guess_ms = ALLOWANCE_UNKNOWN_MS,
                          .front = g_sequence_new(NULL),
                          .rear = g_sequence_new(NULL),
                          .link.data = line};
    g_hash_table_insert(queue->all_lines, line->name, line);
    return line;
}

/* ---------------------------------------------------------------- starts */

static void entry_free(void *data)
{
    struct entry *entry = data;
    g_free(entry->name);
    g_free(entry);
}

static struct entry *add_entry(struct start_queue *queue, const struct start_request *request)
{
    g_assert(!start_queue_has(queue, request->name));
    queue->arrivals += 1;
    struct entry *entry = g_new(struct entry, 1);
    *entry = (struct entry){
        .name = g_strdup(request->name),
        .line = find_or_add_line(queue, request->line),
        .epoch = request->epoch,
        .arrival = queue->arrivals,
        .weight = request->millicores != 0 ? CLAMP(request->millicores, WEIGHT_MIN, CORE) : CORE,
        .has_failed = request->has_failed,
        .link.data = entry,
    };
    entry->line->starts += 1;
    g_hash_table_insert(queue->entries, entry->name, entry);
    return entry;
}

static void begin(struct start_queue *queue, struct entry *entry, uint64_t now_ms)
{
    if (g_queue_is_empty(&queue->admitted)) queue->reviewed_ms = now_ms;
    g_queue_push_tail_link(&queue->admitted, &entry->link);
    entry->stage = STAGE_COMPUTING;
    entry->guess_ms = entry->line->guess_ms;
    entry->admitted_ms = entry->examined_ms = entry->counted_ms = now_ms;
    set_holding(queue, entry, true);
}

static void admit(struct start_queue *queue, struct entry *entry, uint64_t now_ms)
{
    struct line *line = entry->line;
    line->turns += 1;
    g_queue_unlink(&queue->lines, &line->link);
    g_queue_push_tail_link(&queue->lines, &line->link);
    leave_line(queue, entry);
    begin(queue, entry, now_ms);
}

bool start_queue_add(struct start_queue *queue, const struct start_request *request,
                     uint64_t now_ms)
{
    struct entry *entry = add_entry(queue, request);
    line_up(queue, entry, entry->has_failed ? STAGE_REAR : STAGE_FRONT);
    if (choose_entry(queue, now_ms) != entry) return false;
    admit(queue, entry, now_ms);
    return true;
}

void start_queue_adopt(struct start_queue *queue, const struct start_request *request,
                       uint64_t now_ms)
{
    begin(queue, add_entry(queue, request), now_ms);
}

const char *start_queue_admit(struct start_queue *queue, uint64_t now_ms)
{
    struct entry *entry = choose_entry(queue, now_ms);
    if (entry == NULL) return NULL;
    admit(queue, entry, now_ms);
    return entry->name;
}

static void end_admitted(struct start_queue *queue, struct entry *entry, enum start_end end,
                         uint64_t now_ms)
{
    update(queue, entry, now_ms);
    set_holding(queue, entry, false);
    g_queue_unlink(&queue->admitted, &entry->link);
    if (end != START_END_READY) return;
    learn_allowance(queue, entry);
    if (entry->is_slow) return;
    if (has_waiting(entry->line)) earn_place(&entry->line->places);
    if (!g_queue_is_empty(&queue->lines)) earn_place(&queue->places);
}

void start_queue_remove(struct start_queue *queue, const char *name, enum start_end end,
                        uint64_t now_ms)
{
    struct entry *entry = g_hash_table_lookup(queue->entries, name);
    if (entry == NULL) return;
    struct line *line = entry->line;
    if (entry->position != NULL) leave_line(queue, entry);
    else end_admitted(queue, entry, end, now_ms);
    g_hash_table_remove(queue->entries, name);
    line->starts -= 1;
    if (line->starts == 0) g_hash_table_remove(queue->all_lines, line->name);
    if (queue->places.held == 0 && g_queue_is_empty(&queue->lines)) queue->places.extra = 0;
}

bool start_queue_has(const struct start_queue *queue, const char *name)
{
    return g_hash_table_contains(queue->entries, name);
}

bool start_queue_is_empty(const struct start_queue *queue)
{
    return g_hash_table_size(queue->entries) == 0;
}

bool start_queue_await(struct start_queue *queue, const char *name, uint64_t now_ms,
                       uint32_t *position)
{
    struct entry *entry = g_hash_table_lookup(queue->entries, name);
    *position = 0;
    if (entry == NULL) return false;
    if (entry->position == NULL) return entry->is_delayed;
    entry->awaited_ms = now_ms;
    if (entry->stage == STAGE_REAR && !entry->has_failed) line_up(queue, entry, STAGE_FRONT);
    int ahead = g_sequence_iter_get_position(entry->position);
    if (entry->stage == STAGE_REAR) ahead += g_sequence_get_length(entry->line->front);
    *position = (uint32_t)ahead + 1;
    return true;
}

/* ---------------------------------------------------------------- the passing of time */

static bool needs_examination(const struct start_queue *queue, const struct entry *entry,
                              uint64_t now_ms)
{
    if (entry->holds_place && queue->lines.length > 0) return true;
    uint64_t pause_ms = CLAMP((now_ms - entry->admitted_ms) / EXAMINATION_DIVISOR,
                              EXAMINATION_MIN_MS, EXAMINATION_MAX_MS);
    return entry->examined_ms + pause_ms <= now_ms;
}

/* With twice as many active starts as cores, each has lost half of its active time. */
void start_queue_review(struct start_queue *queue, uint64_t now_ms,
                        const struct start_review *review)
{
    queue->reviewed_ms = now_ms;
    uint64_t demand = 0;
    EACH_LINKED (struct entry, entry, queue->admitted.head) {
        update(queue, entry, now_ms);
        if (is_active(entry)) demand += entry->weight;
    }
    uint64_t excess = demand - MIN(demand, usable_capacity(queue));
    EACH_LINKED (struct entry, entry, queue->admitted.head) {
        uint64_t elapsed_ms = entry->active_ms - entry->excused_ms;
        entry->excused_ms = entry->active_ms;
        entry->is_delayed = excess > 0 && is_active(entry) && !seems_to_spin(queue, entry);
        uint64_t lost_ms = entry->is_delayed ? elapsed_ms * excess / demand : 0;
        entry->own_ms += elapsed_ms - lost_ms;
        if (entry->is_delayed) review->delayed(entry->name, lost_ms, review->data);
        if (review->examine == NULL || !needs_examination(queue, entry, now_ms)) continue;
        entry->examined_ms = now_ms;
        review->examine(entry->name, review->data);
    }
}

uint64_t start_queue_review_ms(const struct start_queue *queue)
{
    if (queue->admitted.length == 0) return UINT64_MAX;
    return queue->reviewed_ms + (queue->lines.length > 0 ? REVIEW_MS : LEISURELY_REVIEW_MS);
}

void start_queue_observe(struct start_queue *queue, const char *name, bool was_active,
                         uint64_t now_ms)
{
    struct entry *entry = g_hash_table_lookup(queue->entries, name);
    if (entry == NULL || entry->position != NULL) return;
    update(queue, entry, now_ms);
    if (was_active) entry->stage = STAGE_COMPUTING;
    else entry->stage = entry->stage == STAGE_COMPUTING ? STAGE_PAUSING : STAGE_RESTING;
    update(queue, entry, now_ms);
}

/* ---------------------------------------------------------------- the object */

struct start_queue *start_queue_new(void)
{
    struct start_queue *queue = g_new(struct start_queue, 1);
    *queue = (struct start_queue){
        .capacity = CORE,
        .entries = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, entry_free),
        .all_lines = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, line_free),
        .allowances = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
    };
    return queue;
}

void start_queue_free(struct start_queue *queue)
{
    g_hash_table_unref(queue->entries);
    g_hash_table_unref(queue->all_lines);
    g_hash_table_unref(queue->allowances);
    g_free(queue);
}

void start_queue_set_capacity(struct start_queue *queue, uint32_t millicores)
{
    g_assert(millicores > 0);
    queue->capacity = millicores;
}
