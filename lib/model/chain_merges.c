#include "lib/model/chain_merges.h"
#include "lib/base/each.h"
#include "lib/model/version_list.h"

/* So many links are merged at once. Merging costs a process, and about as much as ten saves. */
#define MERGE_LINKS 32
/* A link that is smaller than the later ones together is merged with them, so that each byte is
 * rewritten a logarithmic number of times, as in a size-tiered LSM tree. */
#define TIER_SLACK_BYTES (64 * 1024)
/* A new base is made when a restore would read half as much again as the files have. */
#define WASTE_SLACK_BYTES (UINT64_C(1) << 20)
/* Links that no version needs any more do not wait for others if they are as wasteful. */
#define RUN_SLACK_BYTES (256 * 1024)
/* On a full disk, it is worth merging to save this fraction of the files' size. */
#define SHORT_WASTE_SHARE 8

uint64_t saved_files_merged_bytes(const Brood__ChainLink *plan)
{
    return MIN(plan->bytes, plan->whole_bytes);
}

static bool is_wasteful(const Brood__ChainLink *plan, uint64_t slack_bytes)
{
    return plan->bytes > plan->whole_bytes + plan->whole_bytes / 2 + slack_bytes;
}

/* The link that would replace the whole chain of the newest version; all zeros if that is a base.
 */
static Brood__ChainLink join_chain(const struct saved_files *files)
{
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_current(files).content_id);
    if (chain->len < 2) return (Brood__ChainLink)BROOD__CHAIN_LINK__INIT;
    Brood__ChainLink base = g_array_index(chain, Brood__ChainLink, 0);
    base.parent_id = base.bytes = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        base.bytes += link->bytes;
    return base;
}

uint64_t saved_files_waste_bytes(const struct saved_files *files)
{
    const Brood__ChainLink base = join_chain(files);
    uint64_t bytes = base.bytes - saved_files_merged_bytes(&base);
    return bytes > base.whole_bytes / SHORT_WASTE_SHARE ? bytes : 0;
}

uint64_t version_list_used_bytes(const struct version_list *list)
{
    g_autofree unsigned *users = version_list_count_users(list);
    uint64_t used_bytes = 0;
    if (users == NULL) return 0; /* packing will refuse the list */
    EACH_ELEMENT (const Brood__ChainLink, top, list->links) {
        if (users[version_list_link_position(list, top)] == 0) continue;
        Brood__ChainLink merged = *top;
        for (const Brood__ChainLink *link = version_list_link(list, top->parent_id);
             link != NULL && users[version_list_link_position(list, link)] == 1;
             link = version_list_link(list, link->parent_id)) {
            users[version_list_link_position(list, link)] = 0;
            merged.bytes += link->bytes;
        }
        used_bytes += saved_files_merged_bytes(&merged);
    }
    return used_bytes;
}

uint64_t saved_files_used_bytes(const struct saved_files *files)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    return version_list_used_bytes(&list);
}

static Brood__ChainLink plan_base(const struct saved_files *files, struct merge_bounds bounds)
{
    Brood__ChainLink base = join_chain(files);
    bool is_due = is_wasteful(&base, WASTE_SLACK_BYTES);
    /* A new base frees nothing while older versions need the old one, and must not displace them.
     */
    if (bounds.is_short || is_due) {
        uint64_t used_bytes = saved_files_used_bytes(files);
        if (used_bytes > base.whole_bytes)
            is_due = is_due && used_bytes + base.whole_bytes <= bounds.space_bytes;
        else if (bounds.is_short) is_due = saved_files_waste_bytes(files) > 0;
    }
    if (!is_due || bounds.floor_id != 0 || saved_files_merged_bytes(&base) > bounds.max_bytes)
        base.content_id = 0;
    return base;
}

struct planning {
    const struct version_list *list;
    const unsigned *users;
    struct merge_bounds bounds;
};

/* The parent of `link`, if nothing else needs it; or NULL. */
static const Brood__ChainLink *sole_parent(const struct planning *planning,
                                           const Brood__ChainLink *link)
{
    if (link->parent_id <= planning->bounds.floor_id) return NULL;
    const Brood__ChainLink *parent = version_list_link(planning->list, link->parent_id);
    return planning->users[version_list_link_position(planning->list, parent)] == 1 ? parent : NULL;
}

/* Plans a merge that ends with `top`. `*is_passed` gets the links that a later plan need not begin
 * with. */
static Brood__ChainLink plan_run(const struct planning *planning, const Brood__ChainLink *top,
                                 bool *is_passed)
{
    bool is_crowded = planning->list->links->len >= LIMIT_FILES_LINKS / 2, is_due = false;
    Brood__ChainLink merged = *top;
    uint64_t later_bytes = top->bytes;
    size_t count = 1;
    for (const Brood__ChainLink *later = top, *link; (link = sole_parent(planning, later)) != NULL;
         later = link) {
        if (MIN(later_bytes + link->bytes, top->whole_bytes) > planning->bounds.max_bytes) break;
        is_passed[version_list_link_position(planning->list, link)] = true;
        count++;
        if (is_crowded || link->bytes <= later_bytes + TIER_SLACK_BYTES) {
            merged.parent_id = link->parent_id;
            merged.bytes = later_bytes + link->bytes;
            is_due = is_crowded || count >= MERGE_LINKS || is_wasteful(&merged, RUN_SLACK_BYTES) ||
                     later->content_id <= planning->bounds.old_id;
        }
        later_bytes += link->bytes;
    }
    if (!is_due) merged.content_id = 0;
    return merged;
}

Brood__ChainLink saved_files_plan_merge(const struct saved_files *files, struct merge_bounds bounds)
{
    Brood__ChainLink plan = plan_base(files, bounds);
    g_auto(version_list_scope) list = version_list_unpack(files);
    g_autofree unsigned *users = version_list_count_users(&list);
    g_autofree bool *is_passed = g_new0(bool, list.links->len + 1);
    const struct planning planning = {&list, users, bounds};
    EACH_ELEMENT (const Brood__ChainLink, link, list.links)
        if (plan.content_id == 0 && !is_passed[version_list_link_position(&list, link)])
            plan = plan_run(&planning, link, is_passed);
    return plan;
}
