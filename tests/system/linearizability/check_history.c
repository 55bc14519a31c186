/* check_history.c — checks whether a history of names (history.h) is linearizable.
 *
 *   check_history [--sets N] FILE
 *
 * Exit codes:
 *   0  the history of every name is linearizable
 *   1  the history of one name is not; its shortest failing window is printed
 *   2  the file cannot be read
 *   3  undecided: one name reached the limit of N sets of operations (default 4,000,000)
 *
 * search.h cites the papers that describe the algorithm. */
#include "tests/system/linearizability/window.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SETS_MAX 4000000

static int check_name(const struct name_history *name, size_t sets_max, size_t *tried)
{
    struct window *window = NULL;

    switch (search_name(name, sets_max, tried)) {
    case LINEARIZABLE: return 0;
    case UNDECIDED:
        printf("'%s' is undecided: its %u operations can be ordered in too many ways\n", name->name,
               name->operations->len);
        return 3;
    case NOT_LINEARIZABLE: break;
    }
    window = window_find(name, sets_max);
    g_autofree char *text = window_text(name, window);
    fputs(text, stdout);
    window_free(window);
    return 1;
}

static int check_all(const struct history *history, size_t sets_max)
{
    size_t operations = 0, open = 0, tried = 0;
    int undecided = 0;

    for (guint i = 0; i < history->names->len; i++) {
        const struct name_history *name = history->names->pdata[i];
        int result = check_name(name, sets_max, &tried);
        if (result == 1) return 1;
        undecided = undecided != 0 ? undecided : result;
        operations += name->operations->len;
        for (guint k = 0; k < name->operations->len; k++) {
            const struct operation *operation = name->operations->pdata[k];
            open += operation->returned_us == NEVER;
        }
    }
    printf("%u names, %zu operations (%zu with an unknown outcome), %zu sets looked at: %s\n",
           history->names->len, operations, open, tried,
           undecided != 0 ? "undecided" : "linearizable");
    return undecided;
}

int main(int argc, char **argv)
{
    g_autoptr(GError) error = NULL;
    struct history *history = NULL;
    uint64_t sets_max = SETS_MAX;
    int result = 2;

    if (argc == 4 && strcmp(argv[1], "--sets") == 0 &&
        g_ascii_string_to_unsigned(argv[2], 10, 1, UINT32_MAX, &sets_max, NULL)) {
        argv += 2;
        argc -= 2;
    }
    if (argc != 2) {
        fprintf(stderr, "usage: check_history [--sets N] FILE\n");
        return 2;
    }
    history = history_load(argv[1], &error);
    if (history == NULL) {
        fprintf(stderr, "%s: %s\n", argv[1], error->message);
        return 2;
    }
    result = check_all(history, (size_t)sets_max);
    history_free(history);
    return result;
}
