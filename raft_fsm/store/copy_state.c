#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/key_table.h"
#include "raft_fsm/store/state_internal.h"

enum { ABSENT, PLAIN, VALID, CHANGED, STRANDED, SOLE, STATES, DEFECT };
static_assert(SOLE == (int)FILE_COPY(SOLE));

/* The next state. The columns are the present one, in the order above. */
static const uint8_t transitions[COPY_EVENTS][STATES] = {
    [COPY_ISSUED] = {VALID, CHANGED, DEFECT, DEFECT, DEFECT, DEFECT},
    [COPY_REVOKED] = {ABSENT, PLAIN, ABSENT, PLAIN, PLAIN, ABSENT},
    [COPY_FILES_KEPT] = {PLAIN, PLAIN, CHANGED, CHANGED, STRANDED, STRANDED},
    [COPY_FILES_GONE] = {ABSENT, ABSENT, VALID, VALID, VALID, VALID},
    [COPY_SAVE_FAILED] = {DEFECT, DEFECT, STRANDED, STRANDED, STRANDED, STRANDED},
    [COPY_VERSION_LOST] = {DEFECT, DEFECT, SOLE, DEFECT, DEFECT, DEFECT},
    [COPY_ERROR_ENDED] = {ABSENT, PLAIN, VALID, CHANGED, CHANGED, VALID},
    [COPY_SETTLED] = {ABSENT, ABSENT, VALID, VALID, VALID, VALID},
};

#define IS(name) (state == FILE_COPY(name))

bool copy_is_issued(Brood__ChildRare__CopyState state)
{
    return IS(VALID) || IS(CHANGED) || IS(STRANDED) || IS(SOLE);
}

bool copy_has_files(Brood__ChildRare__CopyState state)
{
    return IS(PLAIN) || IS(CHANGED) || IS(STRANDED) || IS(SOLE);
}

bool copy_has_failed(Brood__ChildRare__CopyState state)
{
    return IS(STRANDED) || IS(SOLE);
}

static bool has_node(Brood__ChildRare__CopyState state)
{
    return !IS(ABSENT);
}

bool copy_is_consistent(struct file_copy copy)
{
    return (unsigned)copy.state < STATES && (copy.epoch != 0) == copy_is_issued(copy.state) &&
           (copy.node != NULL) == has_node(copy.state) &&
           (copy.error != NULL) == copy_has_failed(copy.state);
}

/* Each field of the next state is taken from `given`, or else kept. */
static struct file_copy follow(struct file_copy copy, enum copy_event event, struct file_copy given)
{
    uint8_t to = transitions[event][copy.state];
    if (to == DEFECT) {
        report_defect("event %d must not occur to a copy in state %d", event, copy.state);
        return copy;
    }
    return (struct file_copy){to, copy_is_issued(to) ? given.epoch ?: copy.epoch : 0,
                              has_node(to) ? given.node ?: copy.node : NULL,
                              copy_has_failed(to) ? given.error ?: copy.error : NULL};
}

struct file_copy child_file_copy(const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    return (struct file_copy){rare->copy_state, child->copy_epoch, rare->copy_on, rare->save_error};
}

const char *child_copy_on(const struct child_record *child)
{
    return copy_is_issued(child->rare->copy_state) ? child->rare->copy_on : NULL;
}

const char *child_files_on(const struct child_record *child)
{
    return copy_has_files(child->rare->copy_state) ? child->rare->copy_on : NULL;
}

void child_take_copy(struct child_record *next, struct file_copy copy)
{
    assert_rule(copy_is_consistent(copy));
    next->rare->copy_state = copy.state;
    next->copy_epoch = copy.epoch;
    string_set(&next->rare->copy_on, copy.node);
    string_set(&next->rare->save_error, copy.error);
}

void child_change_copy(struct child_record *next, enum copy_event event, uint64_t epoch,
                       const char *error)
{
    struct file_copy copy = child_file_copy(next), given = {.epoch = epoch, .error = error};
    if (event == COPY_ISSUED || (event == COPY_FILES_KEPT && !copy_is_issued(copy.state)))
        given.node = next->node;
    child_take_copy(next, follow(copy, event, given));
}

struct file_copy key_file_copy(const struct key_record *key)
{
    return (struct file_copy){key->copy_state, key->copy_epoch,
                              has_node(key->copy_state) ? key->node : NULL,
                              key->rare != NULL ? key->rare->save_error : NULL};
}

void key_take_copy(struct key_record *next, struct file_copy copy)
{
    assert_rule(copy_is_consistent(copy));
    next->copy_state = (uint8_t)copy.state;
    next->copy_epoch = copy.epoch;
    if (has_node(copy.state)) shared_string_set(&next->node, copy.node);
    if (copy_has_failed(copy.state) || next->rare != NULL)
        string_set(&key_edit_rare(next)->save_error, copy.error);
}

void key_change_copy(struct key_record *next, enum copy_event event, uint64_t epoch,
                     const char *error)
{
    struct file_copy given = {.epoch = epoch, .node = next->node, .error = error};
    key_take_copy(next, follow(key_file_copy(next), event, given));
}
