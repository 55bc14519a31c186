#include "lib/model/version_rule.h"
#include "lib/base/each.h"
#include "lib/model/chain_merges.h"
#include "lib/model/version_list.h"

#define SECOND_MS UINT64_C(1000)
#define MINUTE_MS (60 * SECOND_MS)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)

/* So many earlier versions are kept for a while, even if no mark has passed. */
#define RECENT_VERSIONS 10
#define RECENT_VERSION_MS HOUR_MS

/* Within each period before the present, every moment has a version at the preceding mark. */
static const struct tier {
    uint64_t mark_ms, period_ms;
} tiers[] = {
    {5 * MINUTE_MS, 2 * HOUR_MS},
    {HOUR_MS, DAY_MS},
    {DAY_MS, UINT64_MAX},
};

/* -------------------------------------------------------------------- ages */

static bool passes_mark(uint64_t from_ms, uint64_t to_ms, uint64_t mark_ms)
{
    return from_ms / mark_ms != to_ms / mark_ms;
}

/* The age until which a version cannot give way. `follows_checkpoint`: a newer one is a checkpoint.
 */
static uint64_t find_held_ms(const struct version *version, bool follows_checkpoint)
{
    bool is_last_checkpoint = version->last_checkpoint != 0 && !follows_checkpoint;
    return MAX(version->held_ms, is_last_checkpoint ? VERSION_HOLD_MS : 0);
}

static uint64_t find_kept_ms(const struct version *version, size_t at, bool follows_checkpoint,
                             uint64_t keep_ms)
{
    if (at == 0 || keep_ms == VERSION_KEEP_ALL) return UINT64_MAX;
    uint64_t kept_ms = find_held_ms(version, follows_checkpoint);
    if (version->held_ms != 0 || version->last_checkpoint != 0) kept_ms = MAX(kept_ms, keep_ms);
    if (at <= RECENT_VERSIONS) kept_ms = MAX(kept_ms, MIN(keep_ms, RECENT_VERSION_MS));
    EACH_IN (const struct tier, tier, tiers, G_N_ELEMENTS(tiers)) {
        if (!passes_mark(version->saved_at, version->replaced_at, tier->mark_ms)) break;
        /* It stands for the moments until the next mark. */
        kept_ms = MAX(kept_ms, MIN(keep_ms, tier->period_ms) + MIN(keep_ms, tier->mark_ms));
        if (keep_ms <= tier->period_ms) break;
    }
    return kept_ms;
}

uint64_t version_kept_ms(const GArray *versions, size_t at, uint64_t keep_ms)
{
    bool follows_checkpoint = false;
    for (size_t i = 1; i < at; i++)
        follows_checkpoint |= g_array_index(versions, struct version, i).last_checkpoint != 0;
    return find_kept_ms(&g_array_index(versions, struct version, at), at, follows_checkpoint,
                        keep_ms);
}

/* ---------------------------------------------------------------- dropping */

enum standing {
    STANDING_EXPIRED,
    STANDING_KEPT, /* while there is space */
    STANDING_UNDO, /* see find_undo; it needs no space, but gives way on a full disk */
    STANDING_HELD,
};

static uint64_t find_age_ms(const struct version *version, const struct version_rule *rule)
{
    return rule->steady_ms - MIN(version->replaced_ms, rule->steady_ms);
}

/* The position of the version that undoes a large deletion of the last day, or 0. A deletion can
 * span several saves, so an older version is preferred if it is much larger again. */
static size_t find_undo(const struct version_list *list, const struct version_rule *rule)
{
    size_t undo = 0;
    for (size_t at = 1; at < list->versions->len; at++) {
        const struct version *version = &version_list_at(list, at)->version;
        uint64_t later_bytes = version_list_at(list, undo)->version.size_bytes;
        if (find_age_ms(version, rule) < MIN(rule->keep_ms, VERSION_HOLD_MS) &&
            version->size_bytes > later_bytes + rule->files_bytes / 4)
            undo = at;
    }
    return undo;
}

/* One for each version, for g_free. */
static enum standing *find_standings(const struct version_list *list,
                                     const struct version_rule *rule)
{
    enum standing *standings = g_new(enum standing, list->versions->len + 1);
    bool follows_checkpoint = false;
    size_t undo = find_undo(list, rule);
    standings[0] = STANDING_HELD;
    for (size_t at = 1; at < list->versions->len; at++) {
        const struct version *version = &version_list_at(list, at)->version;
        uint64_t age_ms = find_age_ms(version, rule);
        if (version->number == rule->pinned || age_ms < find_held_ms(version, follows_checkpoint))
            standings[at] = STANDING_HELD;
        else if (at == undo) standings[at] = STANDING_UNDO;
        else if (age_ms < find_kept_ms(version, at, follows_checkpoint, rule->keep_ms))
            standings[at] = STANDING_KEPT;
        else standings[at] = STANDING_EXPIRED;
        follows_checkpoint |= version->last_checkpoint != 0;
    }
    return standings;
}

/* If the newest version is lost, the others are all that is left. */
static bool must_keep_all(const struct version_list *list)
{
    return list->versions->len == 0 || version_list_at(list, 0)->version.lost;
}

static bool exceeds_files_space(const struct version_list *list, uint64_t space_bytes)
{
    uint64_t bytes = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, list->links)
        bytes += link->bytes;
    return bytes > space_bytes && version_list_used_bytes(list) > space_bytes;
}

static bool has_other_files(const struct version_list *list, size_t at)
{
    uint64_t content_id = version_list_at(list, at)->version.content_id;
    return content_id != 0 && content_id != version_list_at(list, 0)->version.content_id;
}

static uint64_t count_state_bytes(const struct version_list *list)
{
    uint64_t bytes = 0;
    EACH_ELEMENT (const struct listed_version, listed, list->versions)
        bytes += listed->state.len;
    return bytes;
}

static void drop_expired(struct version_list *list, const struct version_rule *rule)
{
    g_autofree enum standing *standings = find_standings(list, rule);
    for (size_t at = 1; at < list->versions->len; at++)
        version_list_at(list, at)->is_dropped = standings[at] == STANDING_EXPIRED;
    version_list_compact(list);
}

static bool is_reserved(const struct version_list *list, const enum standing *standings, size_t at)
{
    return standings[at] >= STANDING_UNDO ||
           version_list_at(list, at)->version.last_checkpoint != 0;
}

/* What checkpoints and held versions take besides the newest one is not charged to the others, as
 * long as it fits into the space once more. However large the newest one is, it leaves the others
 * half of the space, so that one upload does not cost a child its history. The version that
 * undoes a deletion counts as part of the newest one, so that the deletion does not either. */
static uint64_t extend_space(struct version_list *list, const enum standing *standings,
                             const struct version_rule *rule)
{
    uint64_t space_bytes = rule->files_bytes;
    if (!exceeds_files_space(list, space_bytes)) return space_bytes;
    size_t undo = find_undo(list, rule);
    for (size_t at = 1; at < list->versions->len; at++)
        version_list_at(list, at)->is_dropped = at != undo;
    uint64_t newest_bytes = version_list_used_bytes(list);
    for (size_t at = 1; at < list->versions->len; at++)
        version_list_at(list, at)->is_dropped = !is_reserved(list, standings, at);
    uint64_t reserved_bytes = version_list_used_bytes(list);
    for (size_t at = 1; at < list->versions->len; at++)
        version_list_at(list, at)->is_dropped = false;
    return MAX(space_bytes, newest_bytes + space_bytes / 2) +
           MIN(space_bytes, reserved_bytes - MIN(reserved_bytes, newest_bytes));
}

/* The files of a child that was above its limit would otherwise displace all that are older, and
 * then give way too. */
static void drop_oversized(struct version_list *list, const struct version_rule *rule)
{
    g_autofree enum standing *standings = find_standings(list, rule);
    uint64_t files_bytes = extend_space(list, standings, rule);
    if (!exceeds_files_space(list, files_bytes)) return;
    for (size_t at = 1; at < list->versions->len; at++) {
        struct listed_version *listed = version_list_at(list, at);
        listed->is_dropped = listed->version.size_bytes > files_bytes &&
                             has_other_files(list, at) && !is_reserved(list, standings, at);
    }
    version_list_compact(list);
}

/* The oldest versions give way, as far as they have a part in what is exceeded. */
static void make_space(struct version_list *list, const struct version_rule *rule,
                       bool takes_checkpoints)
{
    g_autofree enum standing *standings = find_standings(list, rule);
    uint64_t files_bytes = extend_space(list, standings, rule);
    for (size_t at = list->versions->len; at-- > 1;) {
        bool lacks_files_space = exceeds_files_space(list, files_bytes);
        bool lacks_state_space = count_state_bytes(list) > rule->state_bytes;
        if (!lacks_files_space && !lacks_state_space) return;
        if (takes_checkpoints ? standings[at] >= STANDING_UNDO : is_reserved(list, standings, at))
            continue;
        struct listed_version *listed = version_list_at(list, at);
        listed->is_dropped = (lacks_files_space && has_other_files(list, at)) ||
                             (lacks_state_space && listed->version.state_bytes != 0);
        version_list_compact(list);
    }
}

/* Requests are refused long before all versions are held, but a recovery refuses nothing. */
static void limit_count(struct version_list *list, const struct version_rule *rule)
{
    if (list->versions->len <= LIMIT_VERSIONS) return;
    g_autofree enum standing *standings = find_standings(list, rule);
    size_t at = list->versions->len - 1;
    while (at > 0 && standings[at] == STANDING_HELD)
        at--;
    version_list_at(list, at ?: list->versions->len - 1)->is_dropped = true;
}

static void apply_rule(struct version_list *list, const struct version_rule *rule)
{
    if (!must_keep_all(list)) {
        drop_expired(list, rule);
        drop_oversized(list, rule);
        make_space(list, rule, false);
        make_space(list, rule, true);
    }
    limit_count(list, rule);
}

struct saved_files *versions_expire(const struct saved_files *files,
                                    const struct version_rule *rule)
{
    if (saved_files_count(files) < 2) return NULL;
    g_auto(version_list_scope) list = version_list_unpack(files);
    apply_rule(&list, rule);
    return list.versions->len < list.head.count ? version_list_pack(&list) : NULL;
}

static bool is_in_newest_chain(const struct version_list *list, uint64_t content_id)
{
    const Brood__ChainLink *link =
        version_list_link(list, version_list_at(list, 0)->version.content_id);
    while (link != NULL && link->content_id > content_id)
        link = version_list_link(list, link->parent_id);
    return link != NULL && link->content_id == content_id;
}

struct saved_files *versions_without_oldest(const struct saved_files *files,
                                            const struct version_rule *rule, bool will_merge)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    if (must_keep_all(&list)) return NULL;
    g_autofree enum standing *standings = find_standings(&list, rule);
    size_t oldest = 0, in_chain = 0;
    for (size_t at = 1; at < list.versions->len; at++) {
        if (standings[at] == STANDING_HELD || !has_other_files(&list, at)) continue;
        if (is_in_newest_chain(&list, version_list_at(&list, at)->version.content_id))
            in_chain = at;
        else oldest = at;
    }
    if (oldest == 0 && will_merge && saved_files_waste_bytes(files) > 0) oldest = in_chain;
    if (oldest == 0) return NULL;
    version_list_at(&list, oldest)->is_dropped = true;
    return version_list_pack(&list);
}

bool versions_can_be_held(const struct saved_files *files, const struct version_rule *rule,
                          size_t count_max)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    g_autofree enum standing *standings = find_standings(&list, rule);
    for (size_t at = 1; at < list.versions->len; at++)
        version_list_at(&list, at)->is_dropped = standings[at] != STANDING_HELD;
    version_list_compact(&list);
    /* The limit is on what files occupy, and a link also has their names and attributes. */
    uint64_t largest_bytes = 0;
    EACH_ELEMENT (const struct listed_version, listed, list.versions) {
        const Brood__ChainLink *link = version_list_link(&list, listed->version.content_id);
        if (link != NULL) largest_bytes = MAX(largest_bytes, link->whole_bytes);
    }
    return list.versions->len <= count_max &&
           count_state_bytes(&list) / 2 <= LIMIT_VERSION_STATE_BYTES &&
           version_list_used_bytes(&list) / 2 <= MAX(rule->files_bytes, largest_bytes);
}

/* ------------------------------------------------------------------ adding */

static void complete_newest(struct version *newest, const struct stored_state *stored)
{
    if (stored == NULL) return;
    newest->saved_at = MAX(newest->saved_at, stored->changed_at_ms);
    newest->alarm_at = stored->alarm_at_ms;
    newest->state_bytes = stored->text_size;
}

GArray *versions_list(const struct saved_files *files, const struct stored_state *stored,
                      size_t limit)
{
    const struct version_head head = version_head_of(files);
    GArray *versions = saved_files_list(limit > 1 ? files : NULL);
    if (limit == 1) g_array_append_val(versions, head.current);
    g_array_set_size(versions, (guint)MIN(limit, head.count));
    if (versions->len > 0) complete_newest(&g_array_index(versions, struct version, 0), stored);
    return versions;
}

struct version_change version_change_of_state(const struct saved_files *files, uint64_t release)
{
    const struct version current = saved_files_current(files);
    return (struct version_change){.release = release,
                                   .files_number = current.files_number,
                                   .content_id = current.content_id,
                                   .size_bytes = current.size_bytes};
}

static void remember_release(struct version_past *past, uint64_t release)
{
    /* Only a workload that has moved to another application gets a much lower number. */
    if (release > past->last_release || past->last_release - release >= 64) {
        uint64_t distance = release - past->last_release;
        past->releases = distance < 64 ? past->releases << distance : 0;
        past->last_release = release;
    }
    past->releases |= UINT64_C(1) << (past->last_release - release);
}

struct saved_files *versions_add(const struct saved_files *files, const struct stored_state *stored,
                                 const struct version_change *change,
                                 const struct version_rule *rule)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    if (!version_list_relink(&list, change->links, change->link_count)) return NULL;
    struct version version = {.number = list.head.current.number + 1,
                              .saved_at = change->saved_at ?: rule->date_ms,
                              .release = change->release,
                              .origin = change->origin,
                              .files_number = change->files_number,
                              .content_id = change->content_id,
                              .size_bytes = change->size_bytes};
    version.lost = list.head.current.lost && change->content_id == list.head.current.content_id;
    struct version_past *past = &list.head.past;
    if (change->begins_anew)
        *past = (struct version_past){.first_number = version.number, .first_at = version.saved_at};
    past->last_request = change->replaced_by ?: past->last_request;
    if (list.versions->len == 0) {
        past->first_at = version.saved_at;
        if (change->origin == ORIGIN(SAVE)) {
            past->first_release = change->release;
            remember_release(past, change->release);
        }
    } else {
        struct version *replaced = &version_list_at(&list, 0)->version;
        complete_newest(replaced, stored);
        replaced->replaced_at = version.saved_at;
        replaced->replaced_ms = rule->steady_ms;
        replaced->held_ms = change->held_ms;
        replaced->replaced_by = change->replaced_by;
    }
    version_list_push(&list, version, stored_state_text(stored));
    apply_rule(&list, rule);
    return version_list_pack(&list);
}

/* With durable responses, a state is committed just after the files that were written before it,
 * and nobody sees those until then. The version before them therefore lasts until now. */
static struct saved_files *complete_save(const struct saved_files *files,
                                         const struct version_rule *rule)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    version_list_at(&list, 0)->version.saved_at = rule->date_ms;
    if (list.head.current.number == 1) list.head.past.first_at = rule->date_ms;
    if (list.versions->len > 1 &&
        version_list_at(&list, 1)->version.number + 1 == list.head.current.number) {
        version_list_at(&list, 1)->version.replaced_at = rule->date_ms;
        version_list_at(&list, 1)->version.replaced_ms = rule->steady_ms;
    }
    return version_list_pack(&list);
}

/* A version that a request has made, or that somebody may return to, stays as it is. */
static bool is_open(const struct version *current)
{
    return current->number != 0 && current->origin == ORIGIN(SAVE) && current->last_checkpoint == 0;
}

static bool follows_save(const struct version *current, const struct stored_state *stored,
                         uint64_t date_ms)
{
    return current->content_id != 0 && date_ms - current->saved_at < SECOND_MS &&
           (stored == NULL || stored->changed_at_ms < current->saved_at);
}

bool versions_absorb_state(const struct saved_files *files, const struct stored_state *stored,
                           uint64_t date_ms, bool is_waiting)
{
    const struct version current = saved_files_current(files);
    return is_open(&current) && !is_waiting && !follows_save(&current, stored, date_ms) &&
           !passes_mark(current.saved_at, date_ms, SECOND_MS);
}

struct saved_files *versions_follow_state(const struct saved_files *files,
                                          const struct stored_state *stored, uint64_t release,
                                          const struct version_rule *rule)
{
    const struct version current = saved_files_current(files);
    if (is_open(&current) && current.number != rule->pinned &&
        follows_save(&current, stored, rule->date_ms))
        return complete_save(files, rule);
    const struct version_change change = version_change_of_state(files, release);
    return versions_add(files, stored, &change, rule);
}

struct saved_files *versions_rejoin(const struct saved_files *files)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    list.head.past.first_number = 0;
    list.head.past.first_at = version_list_at(&list, list.versions->len - 1)->version.saved_at;
    return version_list_pack(&list);
}

/* -------------------------------------------------------------- checkpoints */

struct saved_files *versions_checkpoint(const struct saved_files *files, uint64_t release)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    struct version *current = &version_list_at(&list, 0)->version;
    remember_release(&list.head.past, release);
    current->first_checkpoint = MIN(current->first_checkpoint ?: release, release);
    current->last_checkpoint = MAX(current->last_checkpoint, release);
    return version_list_pack(&list);
}

struct saved_files *versions_forget_release(const struct saved_files *files, uint64_t release)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    struct version_past *past = &list.head.past;
    if (past->last_release - release < 64)
        past->releases &= ~(UINT64_C(1) << (past->last_release - release));
    EACH_ELEMENT (struct listed_version, listed, list.versions) {
        struct version *version = &listed->version;
        if (version->first_checkpoint == release && version->last_checkpoint == release)
            version->first_checkpoint = version->last_checkpoint = 0;
        if (version->last_checkpoint != release) continue;
        do {
            version->last_checkpoint--;
        } while (version->last_checkpoint > version->first_checkpoint &&
                 !saved_files_ran_release(files, version->last_checkpoint));
    }
    return version_list_pack(&list);
}

bool version_is_checkpoint(const struct saved_files *files, const struct version *version,
                           uint64_t release)
{
    if (release < version->first_checkpoint || release > version->last_checkpoint) return false;
    return release == version->first_checkpoint || release == version->last_checkpoint ||
           saved_files_ran_release(files, release);
}
