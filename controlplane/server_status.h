/* server_status.h — this server's status. The loop publishes it on a board, from which other
 * threads get copies. */
#ifndef BROOD_CONTROLPLANE_SERVER_STATUS_H
#define BROOD_CONTROLPLANE_SERVER_STATUS_H

#include "controlplane/decide/convergence.h"
#include "controlplane/decide/server_health.h"
#include "controlplane/disk_watch.h"
#include "controlplane/peers/guard_switch.h"

/* What the backup directory contains. See server/backups.h. */
struct backup_survey {
    uint64_t newest_ms;      /* of this cluster's backups, since 1970; 0: there is none */
    unsigned foreign;        /* the number of backups of other clusters and eras */
    char newest_foreign[96]; /* its file name */
};

struct backup_status {
    struct backup_survey found; /* all zeros unless this server is the leader */
    char error[200];            /* why the last one could not be stored; "": it was */
    char prune_error[320];      /* why old backups were not deleted; "": no error */
    /* These concern a full disk, and are also known on followers. */
    bool is_giving_way;     /* old backups are being deleted */
    uint64_t deleted_at_ms; /* the time of the last one that gave way; 0: none has */
    char disk_use[200];     /* what takes the space, in a sentence; "": it was not measured */
};

struct server_status {
    uint64_t id;
    bool leads;         /* and ready: it has applied an entry of its own term */
    bool catching_up;   /* with the leader's log, after a start or an absence */
    uint64_t leader_id; /* 0: unknown */
    char leader_http[256], leader_raft[256]; /* host:port; "": unknown */
    uint64_t term, commit_raft_index;
    uint64_t last_contact_ms; /* since the leader was heard; 0 on the leader; UINT64_MAX: never */
    bool failed;              /* the disk has failed; nothing is accepted */
    char failure[256];        /* why, in a sentence */
    unsigned flush_ms;        /* see raft_node_flush_ms */
    struct disk_state disk;
    bool is_bucket_failing; /* in its last test by this server */
    enum server_health health;
    uint64_t health_changed_ms, elected_ms; /* of clock_boot_ms; 0: never */
    struct backup_status backups;
    char credentials_error[512]; /* why new files are not in use, in a sentence; "": they are */
    uint64_t moves_held_ms;      /* how much longer, because too many nodes are lost; 0: not held */
    uint64_t snapshot_age_ms;    /* of the newest snapshot; UINT64_MAX: there is none */
    uint64_t log_entries;        /* that are kept */
    uint64_t interventions[RAFT_GUARD_HAZARD_COUNT]; /* see raft_guard.h */
    uint64_t longest_turn_us;                        /* of the loop, in the last 10 to 20 seconds */
    uint64_t longest_turn_processor_us;              /* the same, in processor time */
};

/* Whether the server leads, or has caught up with a leader. Pure. */
bool server_status_is_current(const struct server_status *status);
/* Whether its disk has hardly any room for saves, and no backup is left to give way. Pure. */
bool server_status_lacks_space(const struct server_status *status);

/* A member of Raft's configuration. */
struct server_peer {
    uint64_t id;
    char raft[256];
    char role[16];
    bool reachable, is_down; /* as in struct raft_node_peer; known on the leader only */
    struct log_progress log; /* likewise */
    char refusal[256];       /* why it and this server refuse each other; "": they do not */
};

#define HTTP_THREADS_MAX 64

struct status_board;

/* A consistent copy. Any thread. */
void server_status_get(struct status_board *board, struct server_status *status);
/* Returns the number written. Any thread. */
size_t server_status_peers(struct status_board *board, struct server_peer *peers, size_t size_max);
/* Whether that peer is `reachable`. Any thread. */
bool server_status_reaches(struct status_board *board, uint64_t id);
/* The age of the oldest heartbeat of the HTTP threads; 0 if there is none. Any thread. */
uint64_t server_status_http_stall_ms(struct status_board *board);
/* Why writes are refused on a full disk, as a sentence. */
void server_status_describe_disk(const struct disk_state *disk, char *text, size_t text_size);

/* ---- posting; any thread, except for server_status_publish */

struct loop_watch;
struct raft_node;

struct status_board *status_board_new(uint64_t server_id);
void status_board_free(struct status_board *board);
/* Posts what Raft and the loop's watch (NULL: none) say now. */
void server_status_publish(struct status_board *board, const struct raft_node *node,
                           const struct loop_watch *watch);
/* Marks this server as failed; it then accepts no requests. */
void server_status_fail(struct status_board *board, const char *why);
void server_status_set_disk(struct status_board *board, const struct disk_state *disk);
/* An object of about `bytes` did not fit. Unless it was a merge, which can wait, the disk has the
 * condition LOW_SPACE from its next measurement on, for as long as disk_would_refuse_again says so.
 */
void server_status_set_refused(struct status_board *board, enum object_purpose purpose,
                               uint64_t bytes);
void server_status_set_bucket_failing(struct status_board *board, bool is_failing);
void server_status_set_backups(struct status_board *board, const struct backup_status *backups);
/* `now_ms`: of clock_boot_ms. */
void server_status_set_http_heartbeat(struct status_board *board, unsigned thread, uint64_t now_ms);
/* `until_ms`: of clock_boot_ms; 0: moves are not held. */
void server_status_set_moves_held(struct status_board *board, uint64_t until_ms);

#endif
