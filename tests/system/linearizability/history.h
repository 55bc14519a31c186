/* history.h — the operations of clients on names and their outcomes, one operation per line:
 *
 *   NAME CLIENT INVOKED RETURNED OPERATION [WORD…] => OUTCOME [WORD…]
 *   unplaced NAME            no node fits it: it never has a process, and is removed immediately
 *   # a comment
 *
 * Times are microseconds of one monotonic clock. RETURNED is `-` and OUTCOME is `unknown` if there
 * was no response, or the response said that the outcome is unknown. Such an operation may take
 * effect at any time after INVOKED, or never. The operations and their outcomes are:
 *
 *   put value=V [match=M|absent]     created | updated | precondition | removing
 *   create value=V                   created | exists
 *   delete [match=M]                 accepted | missing | precondition
 *   start, stop, restart [match=M]   done | missing | precondition | removing
 *   get                              found | missing
 *   check fence=F                    current | superseded | missing
 *
 * `match=any` stands for If-Match: *. The outcome is followed by optional fields from the response:
 * value=V generation=G desired=running|stopped modify=M fence=F.
 *
 * The module is pure, except that it reads the file. */
#ifndef BROOD_TESTS_SYSTEM_LINEARIZABILITY_HISTORY_H
#define BROOD_TESTS_SYSTEM_LINEARIZABILITY_HISTORY_H

#include <glib.h>
#include <stdint.h>

#define NEVER UINT64_MAX /* of `returned_us` */

enum operation_kind {
    OPERATION_PUT,
    OPERATION_CREATE,
    OPERATION_DELETE,
    OPERATION_START,
    OPERATION_STOP,
    OPERATION_RESTART,
    OPERATION_GET,
    OPERATION_CHECK,
};

enum outcome {
    OUTCOME_UNKNOWN,
    OUTCOME_CREATED,
    OUTCOME_UPDATED,
    OUTCOME_ACCEPTED,
    OUTCOME_DONE,
    OUTCOME_FOUND,
    OUTCOME_CURRENT,
    OUTCOME_SUPERSEDED,
    OUTCOME_MISSING,
    OUTCOME_EXISTS,
    OUTCOME_PRECONDITION,
    OUTCOME_REMOVING,
};

enum match { MATCH_NOT, MATCH_INDEX, MATCH_ANY, MATCH_ABSENT };

/* What an answer showed. */
struct seen {
    bool has_value, has_generation, has_running, has_modify, has_fence;
    bool running; /* what is desired */
    uint64_t value, generation, modify, fence;
};

struct operation {
    uint64_t invoked_us, returned_us;
    enum operation_kind kind;
    enum outcome outcome;
    uint64_t value; /* that is put; a number for each different text */
    enum match match;
    uint64_t match_index;
    uint64_t fence; /* that is checked */
    struct seen seen;
    char *client, *text; /* `text`: from OPERATION on, as it was read */
};

/* All operations on one name, in the order of their lines. */
struct name_history {
    char *name;
    bool unplaced;
    GPtrArray *operations; /* struct operation * */
};

struct history {
    GPtrArray *names; /* struct name_history *, in the order of their first lines */
    GHashTable *by_name, *values;
};

/* Reads a whole text. NULL, and a sentence with the line's number, when it is no history. */
struct history *history_parse(const char *text, GError **error);
struct history *history_load(const char *path, GError **error);
void history_free(struct history *history);

#endif
