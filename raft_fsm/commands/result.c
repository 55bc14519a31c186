#include "raft_fsm/commands/result.h"
#include "lib/base/message.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

void apply_result_clear(struct apply_result *result)
{
    g_clear_pointer(&result->supervisors, g_ptr_array_unref);
    g_clear_pointer(&result->states, g_ptr_array_unref);
    g_clear_pointer(&result->secrets, g_tree_unref);
    g_clear_pointer(&result->workloads, g_ptr_array_unref);
    g_clear_pointer(&result->skipped, g_ptr_array_unref);
    g_clear_pointer(&result->targets, g_ptr_array_unref);
    child_unref(result->child);
    node_unref(result->node);
    token_unref(result->token);
    supervisor_unref(result->supervisor);
    workload_unref(result->service);
    name_unref(result->name);
    message_free(result->registered);
    message_free(result->grant);
    message_free(result->saves);
    message_free(result->restore);
    message_free(result->inbox_change);
    if (result->plan != NULL) g_ptr_array_unref(result->plan);
    if (result->left_over != NULL) g_ptr_array_unref(result->left_over);
    memset(result, 0, sizeof *result);
}
