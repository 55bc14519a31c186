/* copy_sweep.c — reports the copies that are not in use to the servers, follows their verdicts, and
 * evicts saved copies when the disk is short. */
#include "agent/saves/saves_internal.h"
#include "agent/session/renewer.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/message.h"

#define SWEEP_ALL_MS 600000
#define SWEEP_SOON_MS 200 /* so that copies share a request */
#define SWEEP_RETRY_MS 2000
#define SWEEP_TIMEOUT_MS 30000
#define COPIES_PER_MS 2 /* bounds the share of the servers' time that repeated sweeps take */
#define BATCH_BYTES (128 * 1024) /* packed; parameters can be large */
#define EVICTIONS_MAX 256        /* for one measurement of the disk */
#define BLOCK_BYTES 4096
#define CONFIRMATION_MS 250

/* A copy in the request in flight. */
struct swept {
    char *name;
    uint64_t epoch, number; /* a verdict does not apply if these have changed */
    uint64_t sweep_index;
};

static void swept_free(void *data)
{
    struct swept *swept = data;
    g_free(swept->name);
    g_free(swept);
}

static bool is_assigned(const struct copy *copy)
{
    return manager_has_child(copy->saves->options.manager, copy->name);
}

static void send_by(struct saves *saves, uint64_t due_ms)
{
    if (saves->sweep.sent == NULL && due_ms < saves->sweep.next.due_ms)
        deadline_set(&saves->sweep.next, due_ms);
}

void sweep_resume(struct saves *saves)
{
    saves->sweep.all_due_ms = MIN(saves->sweep.all_due_ms, clock_boot_ms() + SWEEP_ALL_MS);
    send_by(saves, saves->sweep.all_due_ms);
}

void sweep_add(struct copy *copy)
{
    copy->owes_sweep = is_assigned(copy);
    if (copy->owes_sweep) return;
    g_hash_table_add(copy->saves->sweep.names, g_strdup(copy->name));
    send_by(copy->saves, clock_boot_ms() + SWEEP_SOON_MS);
}

static void sweep_all(struct saves *saves)
{
    uint64_t pause_ms = SWEEP_SOON_MS + g_hash_table_size(saves->copies) / COPIES_PER_MS;
    uint64_t due_ms = MAX(clock_boot_ms(), saves->sweep.all_ms + pause_ms);
    saves->sweep.all_due_ms = MIN(saves->sweep.all_due_ms, due_ms);
    send_by(saves, saves->sweep.all_due_ms);
}

/* ---------------------------------------------------------------- verdicts */

/* Only the servers know whether the files of a former child were deleted on request. If they were
 * not, the copy stays, and the child that has displaced it must report that. */
static void reveal_aside(struct saves *saves, const struct copy *aside)
{
    struct copy *copy = copy_find(saves, aside->record->copy->name);
    if (copy == NULL || !copy->hides_aside || g_strcmp0(copy->set_aside, aside->name) != 0) return;
    copy->hides_aside = false;
    saves->options.changed(copy->name, saves->options.data);
}

static void follow_verdict(struct saves *saves, const struct swept *swept,
                           const Brood__FilesCopy *response)
{
    struct copy *copy = copy_find(saves, swept->name);
    if (copy == NULL || copy->record == NULL) return;
    /* The store lacks what this copy has, so it must be saved or else be set aside. */
    bool is_saved = !copy->record->is_local && !copy->record->copy->set_aside;
    if (response->unsaved && is_saved && copy->record->copy->epoch == swept->epoch)
        copy->needs_doubt = true;
    if (is_assigned(copy) || copy->record->copy->epoch != swept->epoch ||
        copy_version_number(copy->record->copy->version) != swept->number) {
        sweep_add(copy);
        return;
    }
    if (copy->phase == COPY_IDLE && response->saves != NULL)
        copy_record_follow_spec(copy->record, response->saves);
    /* A copy must not be evicted while another node restores the files, or if it may be all that is
     * left of a lost version. */
    bool is_lost = response->version != NULL && response->version->lost;
    if (is_lost || response->verdict == BROOD__FILES_COPY__VERDICT__KEEP) copy_uncache(copy);
    else copy_cache(copy);
    enum copy_action action = copy_follow_verdict(copy->record, response);
    if (response->verdict != BROOD__FILES_COPY__VERDICT__ERASE)
        copy->kept_index = swept->sweep_index;
    if (action == COPY_KEEP && copy->record->copy->set_aside) reveal_aside(saves, copy);
    if (action == COPY_KEEP || (action == COPY_SAVE && !copy->is_fenced)) return;
    if (action == COPY_SAVE) {
        if (copy->phase == COPY_IDLE) copy_set_due(copy, clock_boot_ms() + SWEEP_RETRY_MS);
        return;
    }
    copy_uncache(copy);
    if (action == COPY_SAVE_AGAIN) {
        copy->needs_doubt = true;
    } else {
        copy->removal = action;
        g_clear_pointer(&copy->newest, message_free);
        if (response->version != NULL) copy->newest = message_copy(&response->version->base);
    }
    copy_wake(copy);
}

static void on_response(struct call_response *response, void *data)
{
    struct saves *saves = data;
    if (saves->stage == SAVES_CLOSED) return;
    g_autoptr(GPtrArray) sent = g_steal_pointer(&saves->sweep.sent);
    const Brood__Sweep *verdicts = response->message;
    if (verdicts == NULL || verdicts->n_copies != sent->len + saves->sweep.directories_sent) {
        EACH_POINTER (const struct swept, swept, sent)
            g_hash_table_add(saves->sweep.names, g_strdup(swept->name));
        if (saves->sweep.completes == SWEEP_COMPLETE_SENT)
            saves->sweep.completes = SWEEP_COMPLETE_OWED;
        deadline_set(&saves->sweep.next, clock_boot_ms() + SWEEP_RETRY_MS);
        return;
    }
    if (saves->sweep.completes == SWEEP_COMPLETE_SENT) {
        saves->sweep.completes = SWEEP_COMPLETE_NONE;
        saves->sweep.is_for_recovery = false;
    }
    g_ptr_array_remove_range(saves->sweep.directories, 0, saves->sweep.directories_sent);
    for (guint i = 0; i < sent->len; i++)
        follow_verdict(saves, sent->pdata[i], verdicts->copies[i]);
    send_by(saves, clock_boot_ms());
}

/* ---------------------------------------------------------------- erasures */

/* The assignments are as recent as the sweep_index, so these files have not been erased. */
static bool is_wanted(const struct copy *copy)
{
    const Brood__Assignment *assignment =
        manager_assignment(copy->saves->options.manager, copy->name);
    return assignment != NULL && assignment->want == BROOD__ASSIGNMENT__WANT__UP &&
           (assignment->files == NULL ||
            assignment->files->files_id == copy->record->copy->files_id);
}

static bool may_have_erased_copy(struct saves *saves)
{
    EACH_HASH_VALUE (struct copy, copy, saves->copies) {
        if (copy->record == NULL || copy->record->is_local) continue;
        if (copy->kept_index >= saves->sweep.erasing_index) continue;
        if (!is_wanted(copy)) return true;
        copy->kept_index = saves->sweep.index;
    }
    return false;
}

/* A purge waits for this. One index is confirmed at a time, so that later ones cannot delay it. */
static void confirm_erasure(void *data)
{
    struct saves *saves = data;
    uint64_t index = saves->sweep.erasing_index;
    if (!may_have_erased_copy(saves)) {
        renewer_set_erased_index(session_renewer(saves->options.session), index);
        saves->sweep.erasing_index = index != saves->sweep.index ? saves->sweep.index : 0;
    }
    if (saves->sweep.erasing_index != 0)
        deadline_set(&saves->sweep.confirmation, clock_boot_ms() + CONFIRMATION_MS);
}

/* ---------------------------------------------------------------- requests */

static void add_all(struct saves *saves)
{
    saves->sweep.all_ms = clock_boot_ms();
    saves->sweep.all_due_ms = saves->sweep.all_ms + SWEEP_ALL_MS;
    EACH_HASH_KEY (const char, name, saves->copies)
        g_hash_table_add(saves->sweep.names, g_strdup(name));
}

/* Moves names into `sweep` and `sent`. */
static void fill_batch(struct saves *saves, Brood__Sweep *sweep, GPtrArray *sent)
{
    size_t bytes = 0;
    void *name;
    GHashTableIter names = hash_table_iterator(saves->sweep.names);
    while (sent->len < LIMIT_SWEEP_COPIES && bytes < BATCH_BYTES &&
           g_hash_table_iter_next(&names, &name, NULL)) {
        struct copy *copy = copy_find(saves, name);
        g_hash_table_iter_remove(&names);
        if (copy == NULL) continue;
        copy->owes_sweep = is_assigned(copy);
        if (copy->record == NULL || copy->record->state == COPY_STATE(RESTORING)) continue;
        bool lists_all = saves->sweep.is_for_recovery;
        if (!lists_all && (copy->owes_sweep || copy->record->is_local)) continue;
        const Brood__FilesCopy described =
            lists_all ? copy_describe_for_recovery(copy->record, saves->node->boot_id)
                      : copy_describe(copy->record);
        bytes += brood__files_copy__get_packed_size(&described);
        MESSAGE_APPEND(sweep, copies, message_copy(&described.base));
        struct swept *swept = g_new(struct swept, 1);
        *swept = (struct swept){g_strdup(copy->name), described.epoch,
                                copy_version_number(described.version), saves->sweep.index};
        g_ptr_array_add(sent, swept);
    }
}

/* They follow the copies, for which verdicts are needed. */
static void add_directories(struct saves *saves, Brood__Sweep *sweep)
{
    saves->sweep.directories_sent = 0;
    EACH_POINTER (const Brood__FilesCopy, directory, saves->sweep.directories) {
        if (sweep->n_copies == LIMIT_SWEEP_COPIES) return;
        MESSAGE_APPEND(sweep, copies, message_copy(&directory->base));
        saves->sweep.directories_sent++;
    }
}

static bool has_listed_all(const struct saves *saves)
{
    return g_hash_table_size(saves->sweep.names) == 0 &&
           saves->sweep.directories_sent == saves->sweep.directories->len;
}

static void send_batch(void *data)
{
    struct saves *saves = data;
    struct session *session = saves->options.session;
    if (session_id(session) == 0) return;  /* a registration follows */
    if (saves->sweep.listings > 0) return; /* on_listed continues, once the copies are flushed */
    if (clock_boot_ms() >= saves->sweep.all_due_ms) add_all(saves);
    message_autofree Brood__Sweep *sweep = message_new(&brood__sweep__descriptor);
    g_autoptr(GPtrArray) sent = g_ptr_array_new_with_free_func(swept_free);
    fill_batch(saves, sweep, sent);
    add_directories(saves, sweep);
    MESSAGE_SET(sweep, session, session_id(session));
    /* A recovered cluster judges the copies of a late node differently until it has finished, so
     * their verdicts must have arrived before that. */
    bool needs_verdicts = saves->sweep.is_for_recovery && sweep->n_copies > 0;
    if (saves->sweep.completes == SWEEP_COMPLETE_OWED && has_listed_all(saves) && !needs_verdicts) {
        MESSAGE_SET(sweep, complete, true);
        saves->sweep.completes = SWEEP_COMPLETE_SENT;
    }
    if (sweep->n_copies == 0 && !sweep->complete) {
        if (g_hash_table_size(saves->copies) > 0) sweep_resume(saves);
        else saves->sweep.all_due_ms = COPY_NOT_DUE;
        return;
    }
    saves->sweep.sent = g_steal_pointer(&sent);
    session_send(session, (struct call_request){.method = "POST",
                                                .path = "/sweep",
                                                .message = &sweep->base,
                                                .response_type = &brood__sweep__descriptor,
                                                .timeout_ms = SWEEP_TIMEOUT_MS,
                                                .data = saves,
                                                .done = on_response});
}

void sweep_open(struct saves *saves)
{
    saves->sweep.names = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    saves->sweep.directories = g_ptr_array_new_with_free_func(message_free);
    saves->sweep.all_due_ms = COPY_NOT_DUE;
    deadline_open(&saves->sweep.next, saves->options.loop, send_batch, saves);
    deadline_open(&saves->sweep.confirmation, saves->options.loop, confirm_erasure, saves);
}

void sweep_close(struct saves *saves)
{
    deadline_close(&saves->sweep.next);
    deadline_close(&saves->sweep.confirmation);
    g_clear_pointer(&saves->sweep.names, g_hash_table_unref);
    g_clear_pointer(&saves->sweep.sent, g_ptr_array_unref);
    g_clear_pointer(&saves->sweep.directories, g_ptr_array_unref);
}

static void on_listed(void *data, bool abandoned)
{
    struct key_listing *listing = data;
    struct saves *saves = listing->owner;
    if (!abandoned) {
        EACH_POINTER (const Brood__FilesCopy, directory, listing->found)
            if (!g_hash_table_contains(saves->copies, directory->name))
                g_ptr_array_add(saves->sweep.directories, message_copy(&directory->base));
        saves->sweep.listings--;
        send_by(saves, clock_boot_ms());
    }
    g_ptr_array_unref(listing->found);
    g_free(listing->data_dir);
    g_free(listing);
}

/* The report may bind a child to its copy, which must then survive a loss of power. */
static void begin_listing(struct saves *saves)
{
    struct key_listing *listing = g_new(struct key_listing, 1);
    *listing = (struct key_listing){.owner = saves,
                                    .data_dir = g_strdup(saves->node->data_dir),
                                    .flushes = g_hash_table_size(saves->copies) > 0,
                                    .found = g_ptr_array_new_with_free_func(message_free)};
    saves->sweep.listings++;
    job_pool_submit(saves->removers, key_listing_run, on_listed, listing);
}

void saves_on_registered(struct saves *saves, bool wants_files)
{
    /* A recovered cluster may lack the last versions. The sweep finds that out for other copies. */
    uint64_t era_id = session_era_id(saves->options.session);
    if (era_id != saves->era_id || wants_files) {
        EACH_HASH_VALUE (struct copy, copy, saves->copies) {
            if (!copy_is_unsaved(copy) || copy_version_number(copy->record->copy->version) == 0)
                continue;
            copy->needs_doubt = true;
            copy_wake(copy);
        }
    }
    if (era_id != saves->era_id) { /* a recovery may have lowered the indexes */
        EACH_HASH_VALUE (struct copy, copy, saves->copies)
            copy->kept_index = 0;
        renewer_set_erased_index(session_renewer(saves->options.session), 0);
        saves->sweep.index = saves->sweep.erasing_index = 0;
    }
    saves->sweep.is_for_recovery = wants_files;
    if (wants_files) begin_listing(saves);
    saves->era_id = era_id;
    saves->sweep.completes = SWEEP_COMPLETE_OWED;
    saves->sweep.all_due_ms = 0;
    send_by(saves, clock_boot_ms());
}

void saves_on_sweep_index(struct saves *saves, uint64_t sweep_index)
{
    if (sweep_index == saves->sweep.index) return;
    saves->sweep.index = sweep_index;
    sweep_all(saves);
    if (saves->sweep.erasing_index != 0 && saves->sweep.erasing_index <= sweep_index) return;
    saves->sweep.erasing_index = sweep_index;
    deadline_set(&saves->sweep.confirmation, clock_boot_ms() + CONFIRMATION_MS);
}

/* ---------------------------------------------------------------- eviction */

void saves_review_disk(struct saves *saves, const Brood__MachineResources *resources)
{
    if (saves->stage != SAVES_WORKING || saves->removals > 0) return;
    /* A child may be bound to the node until a sweep has shown that its copy is saved. */
    if (saves->sweep.all_ms == 0 || saves->sweep.sent != NULL || saves->sweep.is_for_recovery)
        return;
    struct copy_shortage shortage =
        copy_measure_shortage((struct supply){resources->free_bytes, resources->total_bytes},
                              (struct supply){resources->free_inodes, resources->total_inodes});
    unsigned count = 0;
    GList *next = saves->cached.head;
    while (next != NULL && count < EVICTIONS_MAX && (shortage.bytes > 0 || shortage.inodes > 0)) {
        struct copy *copy = next->data;
        next = next->next;
        if (copy->phase != COPY_IDLE || is_assigned(copy) ||
            g_hash_table_contains(saves->sweep.names, copy->name))
            continue;
        const Brood__FilesVersion *version = copy->record->copy->version;
        uint64_t bytes = BLOCK_BYTES + (version != NULL ? version->size_bytes : 0);
        shortage.bytes -= MIN(shortage.bytes, bytes);
        shortage.inodes -= MIN(shortage.inodes, 1);
        count++;
        copy_uncache(copy);
        /* Not COPY_ERASE: after a loss of power, the directory may have more than its version. */
        copy->removal = COPY_DISPOSE;
        g_clear_pointer(&copy->newest, message_free);
        if (version != NULL) copy->newest = message_copy(&version->base);
        copy_wake(copy);
    }
    saves->counts.evictions += count;
    if (count > 0) g_message("the disk is short: evicting copies of saved files count=%u", count);
}
