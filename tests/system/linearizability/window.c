#include "tests/system/linearizability/window.h"

#include <stdlib.h>

static void free_operation(void *data)
{
    struct operation *operation = data;
    g_free(operation->client);
    g_free(operation->text);
    g_free(operation);
}

static struct operation *copy(const struct operation *operation)
{
    struct operation *own = g_memdup2(operation, sizeof *operation);
    own->client = g_strdup(operation->client);
    own->text = g_strdup(operation->text);
    return own;
}

static bool is_worth_nothing(const struct operation *operation)
{
    return operation->kind == OPERATION_GET || operation->kind == OPERATION_CHECK;
}

/* The part of a history between two times. Operations that ended earlier are removed, and those in
 * progress at either end may or may not take effect. */
static GPtrArray *cut(const GPtrArray *operations, uint64_t from_us, uint64_t to_us)
{
    GPtrArray *part = g_ptr_array_new_with_free_func(free_operation);

    for (guint i = 0; i < operations->len; i++) {
        const struct operation *operation = operations->pdata[i];
        bool whole = operation->invoked_us >= from_us && operation->returned_us <= to_us;
        if (operation->returned_us < from_us || operation->invoked_us > to_us) continue;
        if (!whole && (is_worth_nothing(operation) || operation_has_no_effect(operation))) continue;
        struct operation *own = copy(operation);
        if (!whole) {
            own->returned_us = NEVER;
            own->outcome = OUTCOME_UNKNOWN;
        }
        g_ptr_array_add(part, own);
    }
    return part;
}

static bool fails(const GPtrArray *operations, bool unplaced, bool from_the_start, size_t sets_max)
{
    struct name_state initial[] = {
        name_state_absent(unplaced),
        name_state_unknown(unplaced, true, false),
        name_state_unknown(unplaced, true, true),
    };
    return search_order((struct operation *const *)operations->pdata, operations->len, initial,
                        from_the_start ? 1 : G_N_ELEMENTS(initial), sets_max,
                        NULL) == NOT_LINEARIZABLE;
}

static bool part_fails(const struct name_history *name, uint64_t from_us, uint64_t to_us,
                       size_t sets_max)
{
    g_autoptr(GPtrArray) part = cut(name->operations, from_us, to_us);
    return fails(part, name->unplaced, from_us == 0, sets_max);
}

static int compare_times(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

/* The times at which operations were invoked, or returned, in order; 0 comes first. */
static GArray *times(const GPtrArray *operations, bool returns)
{
    GArray *found = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    uint64_t zero = 0;

    g_array_append_val(found, zero);
    for (guint i = 0; i < operations->len; i++) {
        const struct operation *operation = operations->pdata[i];
        uint64_t time = returns ? operation->returned_us : operation->invoked_us;
        if (time != NEVER) g_array_append_val(found, time);
    }
    g_array_sort(found, compare_times);
    return found;
}

/* What has failed once fails with all that comes later, too: the first time is found by halving. */
static uint64_t find_end(const struct name_history *name, size_t sets_max)
{
    g_autoptr(GArray) returns = times(name->operations, true);
    guint good = 0, bad = returns->len - 1;

    while (bad - good > 1) {
        guint middle = good + (bad - good) / 2;
        if (part_fails(name, 0, g_array_index(returns, uint64_t, middle), sets_max)) bad = middle;
        else good = middle;
    }
    return g_array_index(returns, uint64_t, bad);
}

static uint64_t find_start(const struct name_history *name, uint64_t to_us, size_t sets_max)
{
    g_autoptr(GArray) calls = times(name->operations, false);
    guint bad = 0, good = calls->len;

    while (good - bad > 1) {
        guint middle = bad + (good - bad) / 2;
        uint64_t from_us = g_array_index(calls, uint64_t, middle);
        if (from_us > 0 && from_us <= to_us && part_fails(name, from_us, to_us, sets_max))
            bad = middle;
        else good = middle;
    }
    return g_array_index(calls, uint64_t, bad);
}

/* Leaves out what an order of the rest does not have to explain. */
static void thin_out(struct window *window, bool unplaced, size_t sets_max)
{
    for (guint i = window->operations->len; i-- > 0;) {
        struct operation *operation = window->operations->pdata[i];
        if (!operation_has_no_effect(operation)) continue;
        g_ptr_array_steal_index(window->operations, i);
        if (fails(window->operations, unplaced, window->from_the_start, sets_max))
            free_operation(operation);
        else g_ptr_array_insert(window->operations, (gint)i, operation);
    }
}

static gint compare_calls(gconstpointer a, gconstpointer b)
{
    const struct operation *left = *(struct operation *const *)a;
    const struct operation *right = *(struct operation *const *)b;
    if (left->invoked_us == right->invoked_us) return 0;
    return left->invoked_us < right->invoked_us ? -1 : 1;
}

struct window *window_find(const struct name_history *name, size_t sets_max)
{
    struct window *window = g_new0(struct window, 1);

    window->to_us = find_end(name, sets_max);
    window->from_us = find_start(name, window->to_us, sets_max);
    window->from_the_start = window->from_us == 0;
    window->operations = cut(name->operations, window->from_us, window->to_us);
    thin_out(window, name->unplaced, sets_max);
    g_ptr_array_sort(window->operations, compare_calls);
    return window;
}

char *window_text(const struct name_history *name, const struct window *window)
{
    GString *text = g_string_new(NULL);

    g_string_append_printf(
        text, "no order of these explains what was answered about '%s', %s:\n", name->name,
        window->from_the_start ? "which did not exist before" : "whatever it was before");
    g_string_append(text, "    invoked ms  returned ms  client  operation => answer\n");
    for (guint i = 0; i < window->operations->len; i++) {
        const struct operation *operation = window->operations->pdata[i];
        g_autofree char *returned =
            operation->returned_us == NEVER
                ? g_strdup("-")
                : g_strdup_printf("%.3f", (double)operation->returned_us / 1000);
        const char *mark = operation->returned_us == window->to_us ? "  <- fits nowhere"
                           : operation->outcome == OUTCOME_UNKNOWN ? "  (whether or not)"
                                                                   : "";
        g_string_append_printf(text, "  %12.3f %12s  %6s  %s%s\n",
                               (double)operation->invoked_us / 1000, returned, operation->client,
                               operation->text, mark);
    }
    return g_string_free(text, FALSE);
}

void window_free(struct window *window)
{
    if (window == NULL) return;
    g_ptr_array_unref(window->operations);
    g_free(window);
}
