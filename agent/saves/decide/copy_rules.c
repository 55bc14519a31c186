#include "agent/saves/decide/copy_rules.h"
#include "lib/base/message.h"
#include "lib/model/saved_files.h"
#include <string.h>

#define FIRST_CHECK_MS 2000
#define ROUNDING_MAX_MS 500
#define RETRY_FIRST_MS 20
#define RETRY_PATIENT_MS 500 /* the longest pause while somebody may be waiting */
#define RETRY_REPORTED_MS 1000
#define RETRY_MAX_MS 30000
/* Far above the thresholds of LOW_SPACE and LOW_INODES, so that restores find room. */
#define WANTED_BYTES (UINT64_C(1) << 30)
#define WANTED_INODES 20000

uint64_t copy_version_number(const Brood__FilesVersion *version)
{
    return version != NULL ? version->number : 0;
}

bool copy_versions_equal(const Brood__FilesVersion *one, const Brood__FilesVersion *other)
{
    if (one == NULL || other == NULL) return one == other;
    return one->number == other->number && one->content_id == other->content_id;
}

bool copy_has_token(const Brood__CopyRecord *record, const Brood__FilesAssignment *files)
{
    return record != NULL && record->state != COPY_STATE(RESTORING) &&
           record->copy->files_id == files->files_id &&
           record->copy->copy_epoch == files->copy_epoch;
}

bool copy_must_replace(const Brood__CopyRecord *record, const Brood__FilesVersion *newest)
{
    return newest != NULL && newest->lost && !record->is_local &&
           newest->number >= copy_version_number(record->copy->version);
}

bool copy_is_ahead(const Brood__CopyRecord *record, const Brood__FilesVersion *newest)
{
    return files_version_is_later(record->copy->version, newest);
}

bool copy_has_only_unseen_changes(const Brood__CopyRecord *record, uint64_t era_id,
                                  uint64_t files_id, const Brood__FilesVersion *newest)
{
    /* A recovery may have lost versions, and have given their numbers to others. */
    if (!record->has_durable_era_id || record->durable_era_id != era_id) return false;
    if (record->copy->files_id != files_id || copy_is_ahead(record, newest)) return false;
    return newest == NULL || !newest->lost;
}

bool copy_is_trusted(const Brood__CopyRecord *record, const char *boot_id)
{
    return record->is_local || record->state == COPY_STATE(FLUSHED) ||
           strcmp(record->boot_id, boot_id) == 0;
}

static void set_version(Brood__CopyRecord *record, const Brood__FilesVersion *version)
{
    Brood__FilesVersion *old = record->copy->version;
    record->copy->version = version != NULL ? message_copy(&version->base) : NULL;
    message_free(old);
}

/* ---------------------------------------------------------------- starts */

/* An empty directory is the program's own doing only if the agent has watched it since. */
static bool is_present(const struct copy_start *start)
{
    const Brood__CopyRecord *record = start->record;
    if (start->directory != COPY_DIRECTORY_EMPTY) return start->directory == COPY_DIRECTORY_FILLED;
    if (record->state == COPY_STATE(IN_USE) && copy_is_trusted(record, start->boot_id)) return true;
    bool had_files = start->files->unsaved && record->state != COPY_STATE(SAVED);
    return !had_files && files_version_content(record->copy->version) == 0 &&
           files_version_content(start->files->version) == 0;
}

static enum copy_plan plan_with_token(const struct copy_start *start)
{
    const Brood__FilesAssignment *files = start->files;
    if (start->is_local && start->record->is_local) return COPY_USE; /* the runner checks it */
    bool is_trusted = copy_is_trusted(start->record, start->boot_id);
    bool is_saved = is_trusted && start->record->state == COPY_STATE(SAVED);
    if (!is_present(start)) return files->unsaved && !is_saved ? COPY_WAIT : COPY_REPLACE;
    if (is_trusted) return COPY_USE;
    /* Only a recovery binds a child to a copy that may have been damaged already. */
    return files->unsaved && !copy_is_ahead(start->record, files->version) ? COPY_USE : COPY_VERIFY;
}

static bool adopts(const struct copy_start *start)
{
    const Brood__FilesAssignment *files = start->files;
    const Brood__CopyRecord *record = start->record;
    if (start->directory == COPY_DIRECTORY_MISSING) return false;
    if (start->directory == COPY_DIRECTORY_EMPTY && files_version_content(files->version) != 0)
        return false;
    if (record == NULL) return files->adopts_directory || start->is_local;
    return files->adopts_directory && record->is_local && record->copy->files_id == files->files_id;
}

enum copy_plan copy_plan_start(const struct copy_start *start)
{
    const Brood__CopyRecord *record = start->record;
    const Brood__FilesAssignment *files = start->files;
    if (copy_has_token(record, files)) return plan_with_token(start);
    if (adopts(start)) return COPY_ADOPT;
    if (files->unsaved) return COPY_WAIT;
    bool has_wanted_version = record != NULL && record->state == COPY_STATE(SAVED) &&
                              files->version != NULL && record->copy->files_id == files->files_id &&
                              copy_versions_equal(record->copy->version, files->version);
    if (!has_wanted_version || start->directory != COPY_DIRECTORY_FILLED) return COPY_REPLACE;
    return copy_is_trusted(record, start->boot_id) ? COPY_USE : COPY_VERIFY;
}

bool copy_must_ask(const struct copy_start *start)
{
    if (start->has_asked || start->is_local) return false;
    if (!copy_has_token(start->record, start->files)) return start->is_restart;
    return !copy_is_trusted(start->record, start->boot_id) ||
           copy_plan_start(start) == COPY_REPLACE;
}

Brood__CopyRecord *copy_record_new(const char *name)
{
    Brood__CopyRecord *record = message_new(&brood__copy_record__descriptor);
    record->copy = message_new(&brood__files_copy__descriptor);
    record->copy->name = g_strdup(name);
    return record;
}

/* Durable responses say nothing about the changes that earlier processes have left. */
static bool begins_durable(const struct copy_start *start, enum copy_plan plan)
{
    const Brood__FilesAssignment *files = start->files;
    if (!start->is_durable || start->is_local || files->unsaved || plan == COPY_ADOPT) return false;
    if (plan != COPY_USE) return true;
    const Brood__CopyRecord *record = start->record;
    if (copy_has_only_unseen_changes(record, start->era_id, files->files_id, files->version))
        return true;
    return record->state == COPY_STATE(SAVED) &&
           copy_versions_equal(record->copy->version, files->version) &&
           !copy_must_replace(record, files->version);
}

Brood__CopyRecord *copy_record_start(const struct copy_start *start, const char *name,
                                     enum copy_plan plan)
{
    g_assert(plan != COPY_WAIT);
    const Brood__FilesAssignment *files = start->files;
    Brood__CopyRecord *record =
        plan == COPY_USE ? message_copy(&start->record->base) : copy_record_new(name);
    /* Within an epoch, the assignment's version is older than the record's. */
    bool knows_newest = start->has_asked || record->copy->epoch != start->epoch;
    if (plan != COPY_USE) set_version(record, files->version);
    else if (knows_newest && !copy_versions_equal(record->copy->version, files->version))
        copy_record_doubt(record, files->version);
    record->state = COPY_STATE(IN_USE);
    record->copy->files_id = files->files_id;
    record->copy->copy_epoch = files->copy_epoch;
    MESSAGE_SET(record->copy, epoch, start->epoch);
    record->has_is_local = record->is_local = start->is_local;
    record->has_durable_era_id = begins_durable(start, plan);
    record->durable_era_id = start->era_id;
    if (start->is_local) g_clear_pointer(&record->copy->error, g_free);
    if (copy_must_replace(record, files->version)) copy_record_doubt(record, files->version);
    string_set(&record->boot_id, start->boot_id);
    return record;
}

/* ---------------------------------------------------------------- saves */

bool copy_record_follow_spec(Brood__CopyRecord *record, const Brood__Saves *saves)
{
    if (record->saves != NULL && message_equal(&record->saves->base, &saves->base)) return false;
    message_free(record->saves);
    record->saves = message_copy(&saves->base);
    return true;
}

void copy_record_saved(Brood__CopyRecord *record, const Brood__FilesVersion *version, bool is_final)
{
    g_assert(!record->is_local && !record->copy->set_aside);
    if (version != NULL) set_version(record, version);
    record->copy->has_unsaved = record->copy->unsaved = false;
    g_clear_pointer(&record->copy->error, g_free);
    if (is_final) record->state = COPY_STATE(SAVED);
}

void copy_record_doubt(Brood__CopyRecord *record, const Brood__FilesVersion *newest)
{
    set_version(record, newest);
    MESSAGE_SET(record->copy, unsaved, true);
    if (record->state == COPY_STATE(SAVED)) record->state = COPY_STATE(IN_USE);
}

bool copy_must_flush_capture(const Brood__CopyRecord *record)
{
    return record->state == COPY_STATE(IN_USE) && record->copy->error != NULL;
}

uint64_t copy_next_check_ms(uint64_t now_ms, uint64_t interval_ms, uint64_t age_ms,
                            bool has_version)
{
    uint64_t wait_ms = has_version ? interval_ms : MIN(interval_ms, MAX(age_ms, FIRST_CHECK_MS));
    uint64_t step_ms = wait_ms >= 4 * ROUNDING_MAX_MS ? ROUNDING_MAX_MS : MAX(wait_ms / 10, 1);
    return (now_ms + wait_ms) / step_ms * step_ms;
}

uint64_t copy_count_failure(struct copy_failures *failures, bool is_temporary, uint64_t now_ms)
{
    if (failures->count == 0) failures->since_ms = now_ms;
    failures->count++;
    uint64_t age_ms = now_ms - failures->since_ms;
    if (!is_temporary || age_ms >= COPY_PATIENCE_MS) failures->is_reported = true;
    if (failures->is_reported) return now_ms + CLAMP(age_ms / 4, RETRY_REPORTED_MS, RETRY_MAX_MS);
    if (failures->count == 1) return now_ms;
    return now_ms + CLAMP(age_ms, RETRY_FIRST_MS, RETRY_PATIENT_MS);
}

/* ---------------------------------------------------------------- removal */

enum copy_disposal copy_plan_disposal(const Brood__CopyRecord *record, const char *boot_id,
                                      uint64_t era_id, uint64_t files_id,
                                      const Brood__FilesVersion *newest)
{
    if (record == NULL) return COPY_SET_ASIDE;
    if (record->state == COPY_STATE(RESTORING)) return COPY_DELETE;
    if (copy_has_only_unseen_changes(record, era_id, files_id, newest)) return COPY_DELETE;
    if (record->is_local || record->copy->unsaved) return COPY_SET_ASIDE;
    /* Objects are not compared, because a rollback makes earlier ones the newest version. */
    if (record->copy->files_id == files_id &&
        copy_version_number(record->copy->version) > copy_version_number(newest))
        return COPY_SET_ASIDE;
    /* A loss of power may have kept a later process's writes, but not the record of its start. */
    bool is_saved = record->state == COPY_STATE(SAVED) && copy_is_trusted(record, boot_id);
    return is_saved ? COPY_DELETE : COPY_COMPARE;
}

char *copy_reported_error(const Brood__CopyRecord *record, const char *boot_id)
{
    return copy_is_trusted(record, boot_id) ? record->copy->error : NULL;
}

Brood__FilesCopy copy_describe(const Brood__CopyRecord *record)
{
    Brood__FilesCopy copy = *record->copy;
    /* The error binds the child to this copy, which must then survive a loss of power. */
    if (record->state != COPY_STATE(FLUSHED)) copy.error = NULL;
    MESSAGE_SET(&copy, unsaved, record->state != COPY_STATE(SAVED) || copy.set_aside);
    return copy;
}

Brood__FilesCopy copy_describe_for_recovery(const Brood__CopyRecord *record, const char *boot_id)
{
    Brood__FilesCopy copy = copy_describe(record);
    if (record->is_local) MESSAGE_SET(&copy, is_local, true);
    /* A crash may have damaged or lost its changes, so they must not bind the child. */
    if (!copy_is_trusted(record, boot_id) && !copy.set_aside) copy.unsaved = false;
    return copy;
}

enum copy_action copy_follow_verdict(const Brood__CopyRecord *record,
                                     const Brood__FilesCopy *response)
{
    const Brood__FilesCopy *own = record->copy;
    if (record->is_local || own->files_id != response->files_id ||
        own->copy_epoch != response->copy_epoch)
        return COPY_KEEP;
    if (response->verdict == BROOD__FILES_COPY__VERDICT__ERASE) return COPY_ERASE;
    if (own->set_aside) return COPY_KEEP;
    if (response->verdict == BROOD__FILES_COPY__VERDICT__STALE) return COPY_DISPOSE;
    if (response->verdict != BROOD__FILES_COPY__VERDICT__CURRENT) return COPY_KEEP;
    if (record->state != COPY_STATE(SAVED)) return COPY_SAVE;
    if (copy_must_replace(record, response->version)) return COPY_SAVE_AGAIN;
    return copy_versions_equal(response->version, own->version) ? COPY_KEEP : COPY_SAVE_AGAIN;
}

static uint64_t shortage_of(struct supply supply, uint64_t wanted)
{
    wanted = MIN(wanted, supply.total / 5);
    return wanted - MIN(wanted, supply.free);
}

struct copy_shortage copy_measure_shortage(struct supply bytes, struct supply inodes)
{
    return (struct copy_shortage){.bytes = shortage_of(bytes, WANTED_BYTES),
                                  .inodes = shortage_of(inodes, WANTED_INODES)};
}

/* ---------------------------------------------------------------- operations */

#define TO(phase) (1u << COPY_##phase)

bool copy_phase_may_follow(enum copy_phase from, enum copy_phase to)
{
    static const unsigned successors[COPY_PHASES] = {
        [COPY_IDLE] = TO(PREPARING) | TO(SETTLING) | TO(CHECKING) | TO(FLUSHING) | TO(REMOVING),
        [COPY_PREPARING] = TO(IDLE),
        [COPY_SETTLING] = TO(IDLE),
        [COPY_CHECKING] = TO(IDLE) | TO(QUEUED),
        /* A final save needs no freeze. */
        [COPY_QUEUED] = TO(IDLE) | TO(CHECKING) | TO(FREEZING) | TO(CAPTURING),
        [COPY_FREEZING] = TO(IDLE) | TO(CAPTURING),
        /* A capture that has outgrown its slot is repeated in a larger one. */
        [COPY_CAPTURING] = TO(IDLE) | TO(THAWING) | TO(UPLOADING) | TO(QUEUED),
        [COPY_THAWING] = TO(IDLE) | TO(UPLOADING) | TO(QUEUED),
        [COPY_UPLOADING] = TO(IDLE),
        [COPY_FLUSHING] = TO(IDLE),
        [COPY_REMOVING] = TO(IDLE),
    };
    return (successors[from] & 1u << to) != 0;
}
