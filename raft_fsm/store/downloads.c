#include "raft_fsm/store/downloads.h"
#include "lib/base/message.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads_internal.h"

bool revision_is_downloaded_ahead(const struct revision *revision)
{
    return revision != NULL && revision->spec->has_downloads &&
           (revision->count == COUNT_ON_DEMAND || revision->spec->scheduled);
}

static bool needs_parameter(const Brood__ArtifactSet *set)
{
    EACH_REPEATED (const Brood__Artifact, artifact, set, artifacts)
        if (artifact->blob != NULL && !sha256_is_valid(artifact->blob)) return true;
    return false;
}

GPtrArray *spec_download_sets(const struct spec *spec)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    parameters_bind_artifacts(message, PARAMETERS_NONE);
    GPtrArray *sets = spec_artifact_sets(message);
    for (guint i = sets->len; i-- > 0;)
        if (needs_parameter(sets->pdata[i])) g_ptr_array_remove_index(sets, i);
    return sets;
}

bool node_downloads_ahead(const struct node_record *node, const Brood__ChildSpec *spec)
{
    return node->eligible && !node->draining && !node_is_too_old(node, spec_level(spec)) &&
           node_unmet_constraint(node, spec) == NULL;
}

static bool keeps_workload(const struct node_record *node, const struct workload *workload)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(workload->wanted->spec);
    return node_downloads_ahead(node, spec);
}

uint64_t state_downloads_index(const struct state *state)
{
    return state->downloads_index;
}

/* For message_free. */
static Brood__Download *download_of(const struct state *state, const struct workload *workload,
                                    uint64_t after)
{
    Brood__Download *download = message_new(&brood__download__descriptor);
    download->workload = g_strdup(workload->name);
    const struct change *change = state_change_in(state, LAYER_RELEASE, workload->name);
    if (change != NULL && change->download != NULL && change->download->n_awaited > 0)
        MESSAGE_SET(download, index, change->download->index);
    if (MAX(workload->modify_index, download->index) <= after) return download;
    g_autoptr(GPtrArray) sets = spec_download_sets(workload->wanted->spec);
    download->sets = (Brood__ArtifactSet **)g_ptr_array_steal(sets, &download->n_sets);
    return download;
}

Brood__Downloads *state_node_downloads(const struct state *state, const struct node_record *node,
                                       uint64_t after)
{
    if (state->downloads_index == 0) return NULL;
    if (node->modify_index > after) after = 0; /* it may match workloads that are not new */
    if (state->downloads_index <= after) return NULL;
    Brood__Downloads *downloads = message_new(&brood__downloads__descriptor);
    EACH_WORKLOAD (workload, workload_set_walk(state->workloads->downloaded, NULL))
        if (keeps_workload(node, workload))
            MESSAGE_APPEND(downloads, items, download_of(state, workload, after));
    return downloads;
}

bool state_node_downloads_blob(const struct state *state, const struct node_record *node,
                               const char *sum)
{
    EACH_WORKLOAD (workload, workload_set_walk(state->workloads->downloaded, NULL)) {
        const char *const *blobs = (const char *const *)workload->wanted->spec->rare->blobs;
        if (blobs != NULL && g_strv_contains(blobs, sum) && keeps_workload(node, workload))
            return true;
    }
    return false;
}
