#include "tests/system/linearizability/search.h"

#include <stdlib.h>
#include <string.h>

/* A call, or a return, in the order of time. */
struct entry {
    struct entry *previous, *next;
    struct entry *returns; /* of a call: its return; NULL: it never did */
    const struct operation *operation;
    size_t number; /* of the operation; a return has that of its call */
    bool is_call;
};

/* One level of the search: which operation is tried next after those that the levels above took. */
struct level {
    struct name_state state;
    struct entry *at;    /* the call that is tried, NULL: none yet */
    bool removed;        /* tried after the name's removal was done by itself */
    bool open_calls;     /* those that never returned come last */
    struct entry *taken; /* by the level below */
};

struct search {
    struct entry head, *entries;
    struct level *levels;
    size_t depth, to_return; /* operations that returned, and are not taken yet */
    uint64_t *taken;         /* a bit for each operation */
    size_t words;
    GHashTable *sets; /* of struct set */
};

/* Which operations were taken, and what state they led to. */
struct set {
    size_t words;
    struct name_state state;
    uint64_t taken[];
};

static guint set_hash(gconstpointer data)
{
    const struct set *set = data;
    const uint64_t *words = (const uint64_t *)(const void *)&set->state;
    uint64_t hash = 14695981039346656037u;

    for (size_t i = 0; i < sizeof set->state / sizeof *words; i++)
        hash = (hash ^ words[i]) * 1099511628211u;
    for (size_t i = 0; i < set->words; i++) {
        hash = (hash ^ set->taken[i]) * 1099511628211u;
        hash ^= hash >> 29;
    }
    return (guint)(hash ^ (hash >> 32));
}

static gboolean set_equal(gconstpointer a, gconstpointer b)
{
    const struct set *left = a, *right = b;
    return memcmp(&left->state, &right->state, sizeof left->state) == 0 &&
           memcmp(left->taken, right->taken, left->words * sizeof *left->taken) == 0;
}

static void flip(struct search *search, size_t number)
{
    search->taken[number / 64] ^= UINT64_C(1) << number % 64;
}

/* False: it is known that this leads nowhere. */
static bool remember(struct search *search, size_t number, const struct name_state *state)
{
    size_t bytes = search->words * sizeof *search->taken;
    struct set *set = g_malloc(sizeof *set + bytes);

    flip(search, number);
    set->words = search->words;
    set->state = *state;
    memcpy(set->taken, search->taken, bytes);
    flip(search, number);
    return g_hash_table_add(search->sets, set);
}

/* ------------------------------------------------------------------ the list */

static void unlink_entry(struct entry *entry)
{
    entry->previous->next = entry->next;
    if (entry->next != NULL) entry->next->previous = entry->previous;
}

static void link_entry(struct entry *entry)
{
    entry->previous->next = entry;
    if (entry->next != NULL) entry->next->previous = entry;
}

static void take(struct search *search, struct entry *call)
{
    unlink_entry(call);
    if (call->returns != NULL) {
        unlink_entry(call->returns);
        search->to_return -= 1;
    }
    flip(search, call->number);
}

/* In the reverse order of taking. */
static void give_back(struct search *search, struct entry *call)
{
    flip(search, call->number);
    if (call->returns != NULL) {
        search->to_return += 1;
        link_entry(call->returns);
    }
    link_entry(call);
}

static uint64_t time_of(const struct entry *entry)
{
    return entry->is_call ? entry->operation->invoked_us : entry->operation->returned_us;
}

/* At equal times calls come first: such operations count as concurrent. */
static int compare_entries(const void *a, const void *b)
{
    const struct entry *left = *(struct entry *const *)a, *right = *(struct entry *const *)b;
    uint64_t before = time_of(left), after = time_of(right);

    if (before != after) return before < after ? -1 : 1;
    if (left->is_call != right->is_call) return left->is_call ? -1 : 1;
    return left->number < right->number ? -1 : 1;
}

static void link_all(struct search *search, struct operation *const *operations, size_t count)
{
    g_autofree struct entry **order = g_new(struct entry *, 2 * count + 1);
    size_t entries = 0;

    search->entries = g_new0(struct entry, 2 * count + 1);
    for (size_t i = 0; i < count; i++) {
        struct entry *call = &search->entries[2 * i], *returns = call + 1;
        call->operation = returns->operation = operations[i];
        call->number = returns->number = i;
        call->is_call = true;
        order[entries++] = call;
        if (operations[i]->returned_us == NEVER) continue;
        call->returns = returns;
        order[entries++] = returns;
        search->to_return += 1;
    }
    qsort(order, entries, sizeof(struct entry *), compare_entries);
    struct entry *last = &search->head;
    for (size_t i = 0; i < entries; i++) {
        order[i]->previous = last;
        last->next = order[i];
        last = order[i];
    }
    last->next = NULL;
}

/* ------------------------------------------------------------------ the search */

/* The next call that may be the first of those left: one that began before any of them returned. */
static bool try_next(struct search *search, struct level *level)
{
    struct entry *at = NULL;

    if (level->at != NULL && !level->removed && level->state.removing) {
        level->removed = true;
        return true;
    }
    level->removed = false;
    at = level->at == NULL ? search->head.next : level->at->next;
    for (;;) {
        while (at != NULL && at->is_call && (at->returns == NULL) != level->open_calls)
            at = at->next;
        if (at != NULL && at->is_call) {
            level->at = at;
            return true;
        }
        if (level->open_calls) return false;
        level->open_calls = true;
        at = search->head.next;
    }
}

static bool step(const struct level *level, struct name_state *after)
{
    struct name_state removed;

    if (!level->removed) return name_state_step(&level->state, level->at->operation, after);
    return name_state_remove(&level->state, &removed) &&
           name_state_step(&removed, level->at->operation, after);
}

/* Goes one level deeper; false: nothing of this level is left to be tried. */
static bool deepen(struct search *search)
{
    struct level *level = &search->levels[search->depth];
    struct name_state after;

    while (try_next(search, level)) {
        if (!step(level, &after) || !remember(search, level->at->number, &after)) continue;
        take(search, level->at);
        level->taken = level->at;
        search->depth += 1;
        search->levels[search->depth] = (struct level){.state = after};
        return true;
    }
    return false;
}

static enum verdict search_from(struct search *search, const struct name_state *initial,
                                size_t sets_max)
{
    search->depth = 0;
    search->levels[0] = (struct level){.state = *initial};
    while (search->to_return > 0) {
        if (g_hash_table_size(search->sets) > sets_max) return UNDECIDED;
        if (deepen(search)) continue;
        if (search->depth == 0) return NOT_LINEARIZABLE;
        search->depth -= 1;
        give_back(search, search->levels[search->depth].taken);
    }
    return LINEARIZABLE;
}

enum verdict search_order(struct operation *const *operations, size_t count,
                          const struct name_state *initial, size_t initial_count, size_t sets_max,
                          size_t *tried)
{
    struct search search = {.words = count / 64 + 1};
    enum verdict verdict = NOT_LINEARIZABLE;

    search.taken = g_new0(uint64_t, search.words);
    search.levels = g_new(struct level, count + 1);
    search.sets = g_hash_table_new_full(set_hash, set_equal, g_free, NULL);
    link_all(&search, operations, count);
    for (size_t i = 0; i < initial_count && verdict == NOT_LINEARIZABLE; i++)
        verdict = search_from(&search, &initial[i], sets_max);
    if (tried != NULL) *tried += g_hash_table_size(search.sets);
    g_hash_table_unref(search.sets);
    g_free(search.entries);
    g_free(search.levels);
    g_free(search.taken);
    return verdict;
}

enum verdict search_name(const struct name_history *name, size_t sets_max, size_t *tried)
{
    struct name_state initial = name_state_absent(name->unplaced);
    return search_order((struct operation *const *)name->operations->pdata, name->operations->len,
                        &initial, 1, sets_max, tried);
}
