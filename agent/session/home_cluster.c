#include "agent/session/home_cluster.h"
#include "lib/base/clock.h"
#include "lib/model/limits.h"

#define AGAIN_MS 10000 /* between attempts to write, and between warnings */

struct home_cluster {
    uv_loop_t *loop;
    const struct session *session;
    const char *data_dir;
    const struct identity *at_start;
    uv_work_t work;
    char id[LIMIT_NAME_SIZE + 1];
    uint64_t era_id;
    bool is_stored;   /* those two are on disk */
    GError *error;    /* of that job */
    uint64_t next_ms; /* the earliest next try; UINT64_MAX while it runs */
    uint64_t next_warning_ms;
};

struct home_cluster *home_cluster_new(uv_loop_t *loop, const struct session *session,
                                      const char *data_dir, const struct identity *identity)
{
    struct home_cluster *cluster = g_new(struct home_cluster, 1);
    *cluster = (struct home_cluster){loop, session, data_dir, .at_start = identity};
    return cluster;
}

static void write_cluster(uv_work_t *work)
{
    struct home_cluster *cluster = work->data;
    const char *directory = cluster->data_dir;
    GError **error = &cluster->error;
    if (!identity_write_cluster(directory, cluster->id, error)) return;
    if (cluster->era_id != 0) identity_write_era(directory, cluster->id, cluster->era_id, error);
}

static void on_cluster_written(uv_work_t *work, int status)
{
    struct home_cluster *cluster = work->data;
    g_autoptr(GError) error = g_steal_pointer(&cluster->error);
    (void)status;
    cluster->is_stored = error == NULL;
    cluster->next_ms = 0;
    if (error == NULL) return;
    g_warning("cannot store the cluster id, will retry: %s", error->message);
    cluster->next_ms = clock_boot_ms() + AGAIN_MS;
}

static bool is_cluster_stored(const struct home_cluster *cluster)
{
    uint64_t era_id = session_era_id(cluster->session);
    if (cluster->is_stored) return cluster->era_id == era_id;
    return cluster->at_start->cluster_id != NULL && cluster->at_start->era_id == era_id;
}

/* Runs as a separate job, because an fsync may exceed the store's write timeout. */
void home_cluster_write(struct home_cluster *cluster)
{
    if (is_cluster_stored(cluster) || session_cluster_id(cluster->session) == NULL ||
        clock_boot_ms() < cluster->next_ms)
        return;
    cluster->next_ms = UINT64_MAX;
    g_strlcpy(cluster->id, session_cluster_id(cluster->session), sizeof cluster->id);
    cluster->era_id = session_era_id(cluster->session);
    cluster->work.data = cluster;
    uv_queue_work(cluster->loop, &cluster->work, write_cluster, on_cluster_written);
}

char *home_cluster_describe_refusal(const struct home_cluster *cluster)
{
    const char *refusal = session_wrong_cluster(cluster->session);
    if (refusal == NULL) return NULL;
    return g_strdup_printf(
        "%s. The agent keeps retrying. Check that --servers is correct and that the server was "
        "started with its original data directory. "
        "To join the server's cluster instead, stop the agent, "
        "delete the files cluster-id and agent-id in %s, "
        "and start the agent again",
        refusal, cluster->data_dir);
}

void home_cluster_log_refusal(struct home_cluster *cluster)
{
    if (clock_boot_ms() < cluster->next_warning_ms) return;
    cluster->next_warning_ms = clock_boot_ms() + AGAIN_MS;
    g_autofree char *text = home_cluster_describe_refusal(cluster);
    g_warning("%s", text);
}
