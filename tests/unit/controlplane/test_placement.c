/* Memory limits against the memory of nodes, sidecars, and warnings about a placement. */
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/wake_placement.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/worker_health.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

#define NOW_MS 1000 /* of the commands that build.h makes */
#define NODE(kind) BROOD__NODE_CHANGE__KIND__##kind
#define REQUEST(kind) BROOD__CHILD_REQUEST__KIND__##kind
#define GIB (UINT64_C(1) << 30)

/* Fields of an entry. */
#define GIB_1 ",'limits':{'memory_bytes':1073741824}"
#define GIB_2 ",'limits':{'memory_bytes':2147483648}"
#define GIB_3 ",'limits':{'memory_bytes':3221225472}"
#define GIB_8 ",'limits':{'memory_bytes':8589934592}"
#define FOLLOWS(name) ",'placement':{'same_node_as':'" name "'}"
#define ON(node) ",'placement':{'require':['node == " node "']}"
#define BOUND(more) ",'files':'local','placement':{" more "}"
#define ENTRY(name, fields) "{'name':'" name "','command':['/bin/true']" fields "}"
#define MANIFEST(...) manifest_of((char *[]){__VA_ARGS__, NULL})

static Brood__Command *manifest_of(char **entries)
{
    g_autofree char *joined = g_strjoinv(",", entries);
    /* Single children change at once. A service keeps its availability budget. */
    if (strstr(joined, "'count'") != NULL) return apply_manifest("{'children':[%s]}", joined);
    return apply_manifest("{'update':{'max_parallel':0,'on_failure':'continue'},'children':[%s]}",
                          joined);
}

static void must(Brood__Command *command)
{
    struct apply_result result = apply(state, command);
    ck_assert_msg(result.fault.code == FAULT_NONE, "%s", result.fault.detail);
    apply_result_clear(&result);
}

static void refused(Brood__Command *command, const char *detail)
{
    struct apply_result result = apply(state, command);
    ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
    ck_assert_msg(strstr(result.fault.detail, detail) != NULL, "%s", result.fault.detail);
    apply_result_clear(&result);
}

static const struct child_record *child(const char *name)
{
    ck_assert_msg(state_child(state, name) != NULL, "there is no %s", name);
    return state_child(state, name);
}

static void boot(const char *name, uint64_t gib, const char *boot_id)
{
    Brood__Command *command = register_node(name, name, boot_id);
    MESSAGE_SET(command->register_node->registration, memory_bytes, gib * GIB);
    must(command);
}

static uint64_t committed_gib(const char *node)
{
    struct node_memory memory = state_node_memory(state, state_node(state, node));
    return (memory.assigned + memory.reserved) / GIB;
}

static void end(const char *name)
{
    must(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
}

static bool find_busy(const struct child_record *at, void *found)
{
    if (at->state != BROOD__CHILD_STATE__STARTING && at->state != BROOD__CHILD_STATE__STOPPING)
        return true;
    *(char **)found = g_strdup(at->name);
    return false;
}

/* Plays leader and agents until nothing is left to do. */
static void settle(void)
{
    for (unsigned rounds = 0;; rounds++) {
        ck_assert_uint_lt(rounds, 200);
        g_autofree char *name = NULL;
        if (round_at(NOW_MS) > 0) continue;
        EACH_CHILD (child, walk_children(state, NULL))
            if (!find_busy(child, &name)) break;
        if (name == NULL) return;
        if (child(name)->want_down) end(name);
        else must(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
    }
}

static void deploy(Brood__Command *command)
{
    must(command);
    settle();
}

static void add_place(const struct child_record *at, GString *text)
{
    g_string_append_printf(text, "%s%s:%s%s", text->len > 0 ? " " : "", at->name,
                           at->node != NULL ? at->node : "-",
                           at->want_down          ? "!"
                           : child_move_waits(at) ? "?"
                                                  : "");
}

/* "db:n1 vip:-"; with "!" for a child that is stopping, and "?" for one whose move waits. Static.
 */
static const char *places(void)
{
    static char shown[512];
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_CHILD (child, walk_children(state, NULL))
        add_place(child, text);
    g_strlcpy(shown, text->str, sizeof shown);
    return shown;
}
#define EXPECT(text) ck_assert_str_eq(places(), text)

static guint count_rebalance_moves(void)
{
    struct rebalance_moves *batch = rebalance_moves_new(state, NULL, NULL, 100);
    guint count = batch->moves->len;
    rebalance_moves_free(batch);
    return count;
}

/* ------------------------------------------------------------------ memory */

START_TEST(one_round_places_no_more_than_fits_and_the_rest_when_memory_is_free)
{
    boot("n1", 4, "boot");
    boot("n2", 3, "boot");
    deploy(MANIFEST(ENTRY("web", ",'count':4" GIB_2)));
    EXPECT("web-0:n1 web-1:n2 web-2:n1 web-3:-");
    ck_assert_str_eq(child("web-3")->reason, "no node fits: 2 of 2: not enough memory: it needs 2 "
                                             "GiB, and 'n2' has 1 GiB of 3 GiB free");
    must(assign(state, "web-3", "n2")); /* as a leader would that has missed something */
    deploy(MANIFEST(ENTRY("free", "")));
    must(child_request("web-1", REQUEST(STOP), NULL));
    round_at(NOW_MS);
    EXPECT("free:n2 web-0:n1 web-1:n2! web-2:n1 web-3:-");
    settle();
    EXPECT("free:n2 web-0:n1 web-1:- web-2:n1 web-3:n2");
}
END_TEST

START_TEST(a_large_round_counts_memory_too)
{
    boot("n1", 5, "boot");
    boot("n2", 20, "boot");
    must(MANIFEST(ENTRY("web", ",'count':30" GIB_1)));
    round_at(NOW_MS);
    ck_assert_uint_eq(state_node_child_count(state, "n1"), 5);
    ck_assert_uint_eq(state_node_child_count(state, "n2"), 20);
}
END_TEST

START_TEST(a_node_that_reports_no_memory_takes_any_limit)
{
    add_node("n1", "a");
    deploy(MANIFEST(ENTRY("db", GIB_8)));
    EXPECT("db:n1");
}
END_TEST

START_TEST(a_pending_child_does_not_take_the_memory_of_one_that_returns)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("db", GIB_3)));
    deploy(MANIFEST(ENTRY("batch", GIB_2)));
    must(node_change("n1", NODE(LOST)));
    settle();
    EXPECT("batch:- db:-");
    ck_assert_uint_eq(committed_gib("n1"), 3);
    boot("n1", 4, "second");
    must(assign(state, "batch", "n1"));
    settle();
    EXPECT("batch:- db:n1");
}
END_TEST

START_TEST(a_reservation_ends_when_its_child_is_stopped)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("db", GIB_3)));
    deploy(MANIFEST(ENTRY("batch", GIB_2), ENTRY("db", GIB_8)));
    EXPECT("batch:- db:-");
    ck_assert_ptr_nonnull(strstr(child("batch")->reason, "1 GiB of 4 GiB free (3 GiB reserved"));
    deploy(child_request("db", REQUEST(STOP), NULL));
    EXPECT("batch:n1 db:-");
    deploy(child_request("db", REQUEST(START), NULL));
    ck_assert_uint_eq(committed_gib("n1"), 2);
}
END_TEST

START_TEST(a_node_that_returns_with_less_memory_takes_back_what_fits)
{
    boot("n1", 6, "boot");
    deploy(MANIFEST(ENTRY("a", GIB_3), ENTRY("b", GIB_3)));
    boot("n1", 4, "second");
    settle();
    EXPECT("a:n1 b:-");
}
END_TEST

START_TEST(two_children_can_swap_full_nodes)
{
    boot("n1", 4, "boot");
    boot("n2", 4, "boot");
    deploy(MANIFEST(ENTRY("a", GIB_3 ON("n1")), ENTRY("b", GIB_2 ON("n2"))));
    deploy(MANIFEST(ENTRY("a", GIB_2 ON("n2")), ENTRY("b", GIB_3 ON("n1"))));
    EXPECT("a:n2 b:n1");
}
END_TEST

START_TEST(a_raised_limit_moves_the_child_that_no_longer_fits_and_the_plan_says_so)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("a", GIB_1), ENTRY("b", GIB_1)));
    boot("n2", 4, "boot");
    struct apply_result result = apply(state, MANIFEST(ENTRY("a", GIB_3), ENTRY("b", GIB_3)));
    const Brood__PlanStep *first = result.plan->pdata[0], *second = result.plan->pdata[1];
    ck_assert(!first->moves && second->moves);
    ck_assert_str_eq(second->reason,
                     "not enough memory: it needs 3 GiB, and 'n1' has 1 GiB of 4 GiB free");
    apply_result_clear(&result);
    ck_assert_uint_eq(committed_gib("n1"), 2); /* the processes still have the old limits */
    settle();
    EXPECT("a:n1 b:n2");
}
END_TEST

START_TEST(a_move_needs_memory_and_reserves_it)
{
    boot("n1", 8, "boot");
    deploy(MANIFEST(ENTRY("a", GIB_3), ENTRY("b", GIB_3)));
    boot("n2", 4, "boot");
    must(child_request("a", REQUEST(MOVE), "n2"));
    refused(child_request("b", REQUEST(MOVE), "n2"),
            "it needs 3 GiB, and 'n2' has 1 GiB of 4 GiB free");
    refused(child_request("b", REQUEST(MOVE), NULL), "no node other than");
    settle();
    EXPECT("a:n2 b:n1");
    ck_assert(committed_gib("n1") == 3 && committed_gib("n2") == 3);
}
END_TEST

START_TEST(a_rebalance_moves_only_what_fits)
{
    boot("n1", 32, "boot");
    deploy(MANIFEST(ENTRY("a", GIB_8), ENTRY("b", GIB_2), ENTRY("c", GIB_2), ENTRY("d", GIB_2)));
    boot("n2", 3, "boot");
    ck_assert_uint_eq(count_rebalance_moves(), 1);
}
END_TEST

START_TEST(a_replica_for_each_node_comes_before_pending_children)
{
    boot("n1", 3, "boot");
    deploy(MANIFEST(ENTRY("log", ",'count':'per_node'" GIB_2)));
    deploy(MANIFEST(ENTRY("batch", GIB_2)));
    boot("n2", 3, "boot");
    boot("n3", 1, "boot");
    settle();
    EXPECT("batch:- log-n1:n1 log-n2:n2 log-n3:-");
    ck_assert_ptr_nonnull(strstr(child("log-n3")->reason, "'n3' has 1 GiB of 1 GiB free"));
}
END_TEST

START_TEST(a_surge_replica_that_does_not_fit_leaves_the_old_one_running)
{
    boot("n1", 4, "boot");
    for (int i = 0; i < 2; i++)
        deploy(apply_manifest("{'update':{'start_first':true,'stable_ms':0},'children':[" ENTRY(
                                  "web", GIB_3 ",'env':{'V':'%d'}") "]}",
                              i));
    ck_assert_int_eq(child("web")->state, BROOD__CHILD_STATE__RUNNING);
    ck_assert_ptr_nonnull(strstr(child("web" SURGE_SUFFIX)->reason, REFUSAL_MEMORY));
}
END_TEST

/* --------------------------------------------------------------- sidecars */

static void run_pair(void)
{
    boot("n1", 4, "boot");
    boot("n2", 4, "boot");
    deploy(MANIFEST(ENTRY("vip", FOLLOWS("db")), ENTRY("db", "")));
    EXPECT("db:n1 vip:n1");
}

START_TEST(a_sidecar_waits_for_a_target_that_has_no_node)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("vip", FOLLOWS("db"))));
    ck_assert_str_eq(child("vip")->reason, "it follows 'db', which does not exist");
    deploy(MANIFEST(ENTRY("db", GIB_8)));
    ck_assert_str_eq(child("vip")->reason, "it follows 'db', which has no node yet");
    deploy(child_request("db", REQUEST(STOP), NULL));
    ck_assert_str_eq(child("vip")->reason, "it follows 'db', which is stopped");
    must(MANIFEST(ENTRY("db", "")));
    deploy(child_request("db", REQUEST(START), NULL));
    EXPECT("db:n1 vip:n1");
}
END_TEST

START_TEST(a_sidecar_runs_on_while_its_target_restarts_stops_or_is_removed)
{
    static const Brood__ChildRequest__Kind kinds[] = {REQUEST(RESTART), REQUEST(STOP),
                                                      REQUEST(REMOVE)};
    run_pair();
    uint64_t epoch = child("vip")->epoch;
    for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++)
        deploy(child_request("db", kinds[i], NULL));
    EXPECT("vip:n1");
    ck_assert_uint_eq(child("vip")->epoch, epoch);
    deploy(node_change("n1", NODE(DRAIN)));
    EXPECT("vip:-");
}
END_TEST

START_TEST(a_chain_follows_a_move_a_drain_and_a_loss)
{
    run_pair();
    deploy(MANIFEST(ENTRY("arp", FOLLOWS("vip"))));
    refused(child_request("vip", REQUEST(MOVE), "n2"), "same node as 'db'");
    refused(child_request("vip", REQUEST(MOVE), NULL), "same node as 'db'");
    deploy(child_request("db", REQUEST(MOVE), "n2"));
    EXPECT("arp:n2 db:n2 vip:n2");
    must(node_change("n2", NODE(DRAIN)));
    EXPECT("arp:n2! db:n2! vip:n2!");
    deploy(node_change("n2", NODE(UNCORDON)));
    deploy(node_change("n2", NODE(LOST)));
    EXPECT("arp:n1 db:n1 vip:n1");
}
END_TEST

START_TEST(replicas_follow_within_their_budget)
{
    run_pair();
    deploy(MANIFEST(ENTRY("web", ",'count':2" FOLLOWS("db"))));
    must(child_request("db", REQUEST(MOVE), "n2"));
    end("db");
    round_at(NOW_MS);
    EXPECT("db:n2 vip:n1! web-0:n1! web-1:n1?");
    must(child_request("db", REQUEST(MOVE), "n1"));
    EXPECT("db:n2! vip:n1! web-0:n1! web-1:n1");
    settle();
    deploy(child_request("db", REQUEST(MOVE), "n2"));
    EXPECT("db:n2 vip:n2 web-0:n2 web-1:n2");
}
END_TEST

START_TEST(a_drain_leaves_a_sidecar_with_a_target_that_waits_for_its_budget)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("web", ",'count':2"), ENTRY("vip", FOLLOWS("web-1"))));
    boot("n2", 4, "boot");
    must(node_change("n1", NODE(DRAIN)));
    EXPECT("vip:n1 web-0:n1! web-1:n1?");
    settle();
    EXPECT("vip:n2 web-0:n2 web-1:n2");
}
END_TEST

START_TEST(a_forced_drain_overrides_the_budget_of_sidecars_too)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("web", ",'count':1"), ENTRY("aux", ",'count':2" FOLLOWS("web-0"))));
    deploy(child_request("web-0", REQUEST(RESTART), NULL)); /* so the drain reaches it last */
    Brood__Command *drain = node_change("n1", NODE(DRAIN));
    MESSAGE_SET(drain->node_change, force, true);
    must(drain);
    EXPECT("aux-0:n1! aux-1:n1! web-0:n1!");
}
END_TEST

START_TEST(a_sidecar_of_a_replica_for_each_node_does_not_hold_up_a_drain)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("log", ",'count':'per_node'"), ENTRY("tail", FOLLOWS("log-n1"))));
    EXPECT("log-n1:n1 tail:n1");
    deploy(node_change("n1", NODE(DRAIN)));
    EXPECT("tail:-");
}
END_TEST

START_TEST(a_sidecar_that_does_not_fit_waits_and_does_not_block_its_target)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("db", GIB_1), ENTRY("vip", GIB_3 FOLLOWS("db"))));
    boot("n2", 2, "boot");
    deploy(child_request("db", REQUEST(MOVE), "n2"));
    EXPECT("db:n2 vip:-");
    ck_assert_str_eq(
        child("vip")->reason,
        "it follows 'db' to node 'n2', which is not eligible: not enough memory: it needs 3 "
        "GiB, and 'n2' has 1 GiB of 2 GiB free");
    ck_assert_uint_eq(committed_gib("n1"), 0);
}
END_TEST

START_TEST(a_target_prefers_memory_for_the_sidecars_of_its_own_supervisor)
{
    boot("n1", 2, "boot");
    boot("n2", 4, "boot");
    must(put_supervisor("other", -1));
    must(_i == 0 ? MANIFEST(ENTRY("vip", GIB_3 FOLLOWS("db")))
                 : MANIFEST(ENTRY("vip", ",'application':'other'" GIB_3 FOLLOWS("db"))));
    deploy(MANIFEST(ENTRY("db", GIB_1)));
    EXPECT(_i == 0 ? "db:n2 vip:n2" : "db:n1 vip:-");
}
END_TEST

START_TEST(a_rebalance_counts_a_target_with_its_sidecars)
{
    run_pair();
    ck_assert_uint_eq(count_rebalance_moves(), 0);
    must(MANIFEST(ENTRY("a", ON("n1")), ENTRY("b", ON("n1"))));
    settle();
    ck_assert_uint_eq(count_rebalance_moves(), 1);
}
END_TEST

START_TEST(a_new_target_moves_the_sidecar_but_a_job_stays)
{
    run_pair();
    deploy(
        MANIFEST(ENTRY("cache", ON("n2")), ENTRY("dump", ",'restart':'temporary'" FOLLOWS("vip"))));
    struct apply_result result = apply(state, MANIFEST(ENTRY("vip", FOLLOWS("cache"))));
    ck_assert(((const Brood__PlanStep *)result.plan->pdata[0])->moves);
    apply_result_clear(&result);
    settle();
    EXPECT("cache:n2 db:n1 dump:n1 vip:n2");
    ck_assert_str_eq(child("dump")->reason, "its placement rules exclude node 'n1': it follows "
                                            "'vip'; not moved because its restart policy is "
                                            "temporary");
}
END_TEST

START_TEST(a_sidecar_may_come_before_its_target_in_a_supervisors_order)
{
    boot("n1", 4, "boot");
    boot("n2", 4, "boot");
    deploy(apply_manifest("{'application':'ha','strategy':'one_for_all','children':[" ENTRY(
        "vip", FOLLOWS("db")) "," ENTRY("db", "") "]}"));
    ck_assert_ptr_nonnull(child("db")->node);
    ck_assert_pstr_eq(child("vip")->node, child("db")->node);
}
END_TEST

START_TEST(a_sidecar_that_cannot_be_started_fails_without_trying_other_nodes)
{
    run_pair();
    must(MANIFEST(ENTRY("bad", FOLLOWS("db"))));
    round_at(NOW_MS);
    Brood__Command *failure = report(state, "bad", BROOD__CHILD_STATE__FAILED, true);
    MESSAGE_SET(failure->report->report->children[0], failure,
                BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND);
    must(failure);
    ck_assert_int_eq(child("bad")->state, BROOD__CHILD_STATE__FAILED);
}
END_TEST

START_TEST(cycles_and_services_are_refused_as_targets)
{
    run_pair();
    refused(MANIFEST(ENTRY("db", FOLLOWS("vip"))), "cycle");
    refused(MANIFEST(ENTRY("a", FOLLOWS("b")), ENTRY("b", FOLLOWS("a"))), "cycle");
    refused(MANIFEST(ENTRY("a", FOLLOWS("web")), ENTRY("web", ",'count':2")), "is a service");
    deploy(MANIFEST(ENTRY("db", FOLLOWS("vip")), ENTRY("vip", ""))); /* reversed at once */
    EXPECT("db:n1 vip:n1");
    deploy(MANIFEST(ENTRY("web", ",'count':1" FOLLOWS("web-0"))));
    ck_assert_ptr_nonnull(strstr(child("web-0")->reason, "cycle"));
}
END_TEST

/* ------------------------------------------------------ with bound children */

START_TEST(a_bound_child_keeps_its_memory_while_it_waits_or_is_stopped)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("db", GIB_3 BOUND("")), ENTRY("later", GIB_2)));
    boot("n2", 1, "boot");
    deploy(node_change("n1", NODE(DRAIN)));
    must(node_change("n1", NODE(UNCORDON)));
    must(assign(state, "later", "n1"));
    settle();
    EXPECT("db:n1 later:-");
    deploy(MANIFEST(ENTRY("db", ",'env':{'V':'2'}" GIB_3 BOUND("'require':['typo']"))));
    EXPECT("db:- later:-");
    deploy(child_request("db", REQUEST(STOP), NULL));
    must(MANIFEST(ENTRY("db", GIB_3 BOUND(""))));
    deploy(child_request("db", REQUEST(START), NULL));
    EXPECT("db:n1 later:-");
    deploy(child_request("db", REQUEST(STOP), NULL));
    deploy(child_request("db", REQUEST(REMOVE), NULL));
    EXPECT("later:n1");
}
END_TEST

START_TEST(a_sidecar_waits_out_a_drain_with_its_bound_target)
{
    boot("n1", 4, "boot");
    boot("n2", 4, "boot");
    deploy(MANIFEST(ENTRY("db", BOUND("")), ENTRY("vip", FOLLOWS("db"))));
    deploy(node_change("n1", NODE(DRAIN)));
    EXPECT("db:- vip:-");
    deploy(node_change("n1", NODE(UNCORDON)));
    EXPECT("db:n1 vip:n1");
}
END_TEST

START_TEST(a_bound_sidecar_that_starts_first_returns_to_a_node_that_is_avoided)
{
    boot("n1", 4, "boot");
    deploy(apply_manifest("{'application':'ha','children':[" ENTRY(
        "db", BOUND("'same_node_as':'web'")) "," ENTRY("web", BOUND("")) "]}"));
    /* A manifest that has the strategy and both children would be refused. */
    deploy(apply_manifest(
        "{'application':'ha','strategy':'one_for_all','children':[" ENTRY("web", BOUND("")) "]}"));
    ck_assert(child("db")->ordered && child("db")->place < child("web")->place);
    must(node_condition("n1", MACHINE(CHILDREN_FAIL)));
    deploy(report_spent(state, "web"));
    round_at(NOW_MS + 60000); /* after the back-off */
    settle();
    EXPECT("db:n1 web:n1");
}
END_TEST

START_TEST(a_rebalance_does_not_take_a_target_from_its_bound_sidecar)
{
    boot("n1", 4, "boot");
    deploy(MANIFEST(ENTRY("web", ""), ENTRY("db", BOUND("'same_node_as':'web'")),
                    ENTRY("a", ON("n1")), ENTRY("b", ON("n1"))));
    boot("n2", 4, "boot");
    ck_assert_uint_eq(count_rebalance_moves(), 0);
    deploy(child_request("web", REQUEST(STOP), NULL));
    deploy(child_request("db", REQUEST(STOP), NULL));
    deploy(child_request("db", REQUEST(START), NULL));
    ck_assert_str_eq(child("db")->reason, "it follows 'web', which is stopped");
}
END_TEST

/* ------------------------------------------------- checking before stopping */

#define APPLY(update, entries) apply_manifest("{'update':{" update "},'children':[" entries "]}")
#define QUICK "'stable_ms':0"

static const Brood__Rollout *rollout_of(const char *name)
{
    return state_change(state, name)->rollout->head;
}

START_TEST(a_rollout_frees_memory_before_it_uses_it)
{
    boot("n1", 4, "boot");
    deploy(APPLY(QUICK, ENTRY("a", GIB_1) "," ENTRY("b", GIB_3)));
    must(APPLY(QUICK, ENTRY("a", GIB_3) "," ENTRY("b", GIB_1)));
    EXPECT("a:n1 b:n1!");
    settle();
    EXPECT("a:n1 b:n1");
    ck_assert(child("a")->memory_bytes == 3 * GIB && state_change(state, "a") == NULL);
}
END_TEST

START_TEST(a_rollout_waits_for_a_node_without_stopping_the_child)
{
    boot("n1", 4, "boot");
    deploy(APPLY(QUICK, ENTRY("a", "")));
    uint64_t epoch = child("a")->epoch;
    deploy(APPLY(QUICK, ENTRY("a", GIB_8)));
    const Brood__Rollout *head = rollout_of("a");
    ck_assert_pstr_eq(head->unplaced, "a");
    deploy(rollout_timeout(head->create_index, 0, state_index(state)));
    ck_assert(head->state == ROLLOUT(ROLLED_BACK) && head->failing[0]->unplaced);
    deploy(APPLY(QUICK, ENTRY("a", GIB_8)));
    ck_assert_uint_eq(child("a")->epoch, epoch);
    boot("n2", 8, "boot");
    settle();
    EXPECT("a:n2");
}
END_TEST

START_TEST(two_replacements_do_not_rely_on_the_same_memory)
{
    boot("n1", 4, "boot");
    deploy(APPLY(QUICK, ENTRY("web", ",'count':2" GIB_1)));
    must(APPLY(QUICK ",'max_parallel':2", ENTRY("web", ",'count':2" GIB_3)));
    EXPECT("web-0:n1! web-1:n1");
    deploy(APPLY(QUICK, ENTRY("late", GIB_2)));
    EXPECT("late:- web-0:n1 web-1:n1");
}
END_TEST

static void expect_drain_plan(bool force, const char *expected)
{
    Brood__DrainRequest request = {.force = force};
    message_autofree Brood__DrainPlan *plan = drain_plan(state, state_node(state, "n1"), &request);
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < plan->n_steps; i++)
        g_string_append_printf(
            text, " %s:%s", plan->steps[i]->name,
            json_enum_name(&brood__drain_step__action__descriptor, (int)plan->steps[i]->action));
    ck_assert_str_eq(text->str + 1, expected);
    ck_assert_int_eq(plan->blocked, strstr(expected, "blocked") != NULL);
}

START_TEST(a_drain_stops_only_what_fits_elsewhere_as_its_plan_says)
{
    boot("n1", 8, "boot");
    deploy(APPLY(QUICK, ENTRY("a", GIB_3) "," ENTRY("b", GIB_3) "," ENTRY(
                            "db", BOUND("")) "," ENTRY("vip", FOLLOWS("b"))));
    boot("n2", 4, "boot");
    expect_drain_plan(false, "a:move b:blocked db:stop vip:blocked");
    expect_drain_plan(true, "a:move b:stop db:stop vip:stop");
    deploy(node_change("n1", NODE(DRAIN)));
    EXPECT("a:n2 b:n1? db:- vip:n1");
    ck_assert(child_move_is_unplaced(child("b")));
    if (_i == 0) boot("n3", 4, "boot");
    else must(_i == 1 ? child_request("a", REQUEST(STOP), NULL) : forced_drain("n1"));
    settle();
    static const char *const ends[] = {"a:n2 b:n3 db:- vip:n3", "a:- b:n2 db:- vip:n2",
                                       "a:n2 b:- db:- vip:-"};
    EXPECT(ends[_i]);
}
END_TEST

#define NEEDS(name) ",'stop_before':['" name "']"

START_TEST(a_drain_keeps_a_child_until_its_dependents_have_left)
{
    boot("n1", 8, "boot");
    deploy(MANIFEST(ENTRY("db", BOUND("")), ENTRY("web", NEEDS("db"))));
    expect_drain_plan(false, "db:blocked web:blocked");
    deploy(node_change("n1", NODE(DRAIN)));
    ck_assert_int_eq(child_waiting_for(child("db")), WAITING_FOR(DEPENDENTS));
    boot("n2", 4, "boot");
    EXPECT("db:n1? web:n1!");
    if (_i == 0) end("web");
    else must(_i == 1 ? node_change("n1", NODE(UNCORDON)) : forced_drain("n1"));
    static const char *const ends[] = {"db:n1! web:-", "db:n1 web:n1!", "db:n1! web:n1!"};
    EXPECT(ends[_i]);
}
END_TEST

START_TEST(a_drain_keeps_the_target_of_a_running_job)
{
    boot("n1", 8, "boot");
    deploy(MANIFEST(ENTRY("db", BOUND("")), ENTRY("dump", ",'restart':'temporary'" FOLLOWS("db"))));
    deploy(node_change("n1", NODE(DRAIN)));
    EXPECT("db:n1? dump:n1");
    must(report(state, "dump", BROOD__CHILD_STATE__COMPLETED, true));
    EXPECT("db:n1! dump:-");
}
END_TEST

START_TEST(a_cycle_of_dependencies_does_not_hold_up_a_drain)
{
    boot("n1", 8, "boot");
    deploy(MANIFEST(ENTRY("a", NEEDS("b")), ENTRY("b", ""), ENTRY("c", NEEDS("a") FOLLOWS("b"))));
    boot("n2", 4, "boot");
    deploy(node_change("n1", NODE(DRAIN)));
    EXPECT("a:n2 b:n2 c:n2");
}
END_TEST

START_TEST(two_drains_do_not_rely_on_one_node_for_children_that_keep_apart)
{
    boot("n1", 4, "boot");
    boot("n2", 4, "boot");
    deploy(APPLY(QUICK, ENTRY("a", ",'placement':{'apart_from':['b']}") "," ENTRY(
                            "b", ",'placement':{'apart_from':['a']}")));
    boot("n3", 4, "boot");
    must(node_change("n1", NODE(DRAIN)));
    deploy(node_change("n2", NODE(DRAIN)));
    EXPECT("a:n3 b:n2?");
}
END_TEST

START_TEST(a_new_revision_that_has_lost_two_nodes_gets_no_third_until_it_is_resumed)
{
    boot("n1", 4, "boot");
    boot("n2", 4, "boot");
    boot("n3", 4, "boot");
    const char *name = _i == 0 ? "a" : "a-0";
    deploy(_i == 0 ? APPLY("", ENTRY("a", "")) : APPLY("", ENTRY("a", ",'count':1")));
    deploy(node_change("n1", NODE(LOST)));
    deploy(node_change("n2", NODE(LOST)));
    ck_assert(child(name)->node == NULL && rollout_of("a")->halt == HALT(NODES_LOST));
    boot("n2", 4, "second");
    settle();
    ck_assert_pstr_eq(child(name)->node, "n2");
    deploy(node_change("n2", NODE(LOST)));
    deploy(rollout_request(rollout_of("a")->create_index, BROOD__ROLLOUT_REQUEST__KIND__RESUME));
    ck_assert_pstr_eq(child(name)->node, "n3");
}
END_TEST

/* ---------------------------------------------------------------- warnings */

START_TEST(an_unsatisfiable_placement_gives_a_warning_and_a_reason)
{
    boot("n1", 4, "boot");
    add_node("n2", "a");
    struct apply_result result =
        apply(state, MANIFEST(ENTRY("a", ",'placement':{'require':['zone == a','dsik == "
                                         "ssd'],'prefer':['dsik','node in (n1, n7)']}"),
                              ENTRY("b", FOLLOWS("web-0")), ENTRY("web", ",'count':1"),
                              ENTRY("c", FOLLOWS("dv"))));
    const Brood__PlanStep *const *steps = (const Brood__PlanStep *const *)result.plan->pdata;
    ck_assert(steps[0]->n_warnings == 2 && steps[1]->n_warnings == 0 && steps[3]->n_warnings == 1);
    ck_assert_str_eq(steps[0]->warnings[0], "no node has the label 'dsik'");
    ck_assert_str_eq(steps[0]->warnings[1], "node 'n7' not found");
    apply_result_clear(&result);
    settle();
    ck_assert(g_str_has_suffix(child("a")->reason,
                               "; no node has the label 'dsik'; node 'n7' not found"));
    boot("n2", 2, "boot");
    result = apply(state, MANIFEST(ENTRY("db", GIB_8)));
    ck_assert_str_eq(((const Brood__PlanStep *)result.plan->pdata[0])->warnings[0],
                     "it needs 8 GiB of memory, and no node has more than 4 GiB");
    apply_result_clear(&result);
}
END_TEST

#define IN_ZONE(zone) ",'placement':{'require':['zone == " zone "']}"

START_TEST(a_release_that_starts_nothing_warns_if_no_node_matches)
{
    add_node("n1", "a");
    struct apply_result result =
        apply(state, MANIFEST(ENTRY("fits", ",'count':'on_demand'" IN_ZONE("a")),
                              ENTRY("keys", ",'count':'on_demand'" IN_ZONE("b")),
                              ENTRY("none", ",'count':0" IN_ZONE("b"))));
    ck_assert_uint_eq(result.plan->len, 3);
    EACH_POINTER (const Brood__PlanStep, step, result.plan) {
        bool fits = strcmp(step->name, "fits") == 0;
        ck_assert_uint_eq(step->n_warnings, fits ? 0 : 1);
        if (!fits) ck_assert_str_eq(step->warnings[0], "no node satisfies 'placement.require'");
    }
    apply_result_clear(&result);
}
END_TEST

/* ---------------------------------------------------------------- wake-ups */

static const struct child_record *worker(char key)
{
    g_autofree char *name = key_name("web", (char[]){key, '\0'});
    return child(name);
}

/* The requests for these one-letter keys, as the leader proposes them in one batch. */
static GPtrArray *propose_wakes(const char *keys)
{
    struct wake_placement placement = {.state = state};
    GPtrArray *commands = g_ptr_array_new();
    for (const char *key = keys; *key != '\0'; key++) {
        Brood__Command *command = key_request((char[]){*key, '\0'}, false);
        const struct node_record *node = wake_placement_choose(&placement, command->key_request);
        if (node != NULL) {
            command->key_request->node = g_strdup(node->name);
            MESSAGE_SET(command->key_request, session, node->session);
        }
        g_ptr_array_add(commands, command);
    }
    wake_placement_clear(&placement);
    return commands;
}

static void commit(GPtrArray *commands)
{
    EACH_POINTER (Brood__Command, command, commands)
        must(command);
    g_ptr_array_unref(commands);
}

static void put_to_sleep(char key)
{
    g_autofree char *name = g_strdup(worker(key)->name);
    must(report(state, name, BROOD__CHILD_STATE__COMPLETED, true));
    ck_assert_ptr_nonnull(state_sleeper(state, name));
}

/* Deploys "web" with these further fields, and waits until its temporary key has gone. */
static void deploy_keys(const char *fields)
{
    must(apply_manifest("{'update':{'stable_ms':0},'children':[{'name':'web','command':['1'],"
                        "'count':'on_demand'%s}]}",
                        fields));
    settle();
    ck_assert_uint_eq(state_child_count(state), 0);
}

static Brood__Verdict__Outcome start_outcome(char key, uint64_t later_ms)
{
    struct fault fault;
    return worker_start_outcome(state, worker(key), state_index(state),
                                state_steady_ms(state) + later_ms, &fault);
}

START_TEST(one_batch_of_wake_ups_is_spread_and_a_sleeper_returns_to_its_node)
{
    boot("n1", 8, "boot");
    boot("n2", 8, "boot");
    deploy_keys("");
    commit(propose_wakes("abcd"));
    ck_assert_uint_eq(state_node_child_count(state, "n1"), 2);
    ck_assert_uint_eq(state_node_child_count(state, "n2"), 2);
    put_to_sleep('a');
    put_to_sleep('b');
    commit(propose_wakes("ba"));
    ck_assert_str_eq(worker('a')->node, "n1");
    ck_assert_str_eq(worker('b')->node, "n2");
}
END_TEST

START_TEST(a_wake_up_with_an_outdated_choice_is_placed_like_any_child)
{
    boot("n1", 8, "boot");
    boot("n2", 8, "boot");
    deploy_keys("");
    GPtrArray *proposed = propose_wakes("a");
    if (_i == 0) must(node_change("n1", NODE(DRAIN)));
    else boot("n1", 8, "another boot");
    commit(proposed);
    ck_assert_ptr_null(worker('a')->node);
    settle();
    ck_assert_ptr_nonnull(worker('a')->node);
}
END_TEST

START_TEST(a_request_for_a_bound_worker_waits_only_if_its_node_may_be_restarting)
{
    boot("n1", 8, "boot");
    boot("n2", 8, "boot");
    deploy_keys(BOUND(""));
    commit(propose_wakes("a"));
    settle();
    put_to_sleep('a');
    must(node_change("n1", _i == 0 ? NODE(DRAIN) : NODE(SILENT)));
    commit(propose_wakes("a"));
    settle();
    ck_assert_int_eq(start_outcome('a', 0), _i == 0 ? OUTCOME(UNPLACED) : OUTCOME(PENDING));
    ck_assert_int_eq(start_outcome('a', OUTCOME_GRACE_MS), OUTCOME(UNPLACED));
    must(node_change("n1", _i == 0 ? NODE(UNCORDON) : NODE(HEARD)));
    ck_assert_int_eq(start_outcome('a', OUTCOME_GRACE_MS), OUTCOME(PENDING));
}
END_TEST

TCase *placement_tests(void)
{
    TCase *tests = tcase_create("placement");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, one_round_places_no_more_than_fits_and_the_rest_when_memory_is_free);
    tcase_add_test(tests, a_large_round_counts_memory_too);
    tcase_add_test(tests, one_batch_of_wake_ups_is_spread_and_a_sleeper_returns_to_its_node);
    tcase_add_loop_test(tests, a_wake_up_with_an_outdated_choice_is_placed_like_any_child, 0, 2);
    tcase_add_loop_test(
        tests, a_request_for_a_bound_worker_waits_only_if_its_node_may_be_restarting, 0, 2);
    tcase_add_test(tests, a_node_that_reports_no_memory_takes_any_limit);
    tcase_add_test(tests, a_pending_child_does_not_take_the_memory_of_one_that_returns);
    tcase_add_test(tests, a_reservation_ends_when_its_child_is_stopped);
    tcase_add_test(tests, a_node_that_returns_with_less_memory_takes_back_what_fits);
    tcase_add_test(tests, two_children_can_swap_full_nodes);
    tcase_add_test(tests, a_raised_limit_moves_the_child_that_no_longer_fits_and_the_plan_says_so);
    tcase_add_test(tests, a_move_needs_memory_and_reserves_it);
    tcase_add_test(tests, a_rebalance_moves_only_what_fits);
    tcase_add_test(tests, a_replica_for_each_node_comes_before_pending_children);
    tcase_add_test(tests, a_surge_replica_that_does_not_fit_leaves_the_old_one_running);
    tcase_add_test(tests, a_sidecar_waits_for_a_target_that_has_no_node);
    tcase_add_test(tests, a_sidecar_runs_on_while_its_target_restarts_stops_or_is_removed);
    tcase_add_test(tests, a_chain_follows_a_move_a_drain_and_a_loss);
    tcase_add_test(tests, replicas_follow_within_their_budget);
    tcase_add_test(tests, a_drain_leaves_a_sidecar_with_a_target_that_waits_for_its_budget);
    tcase_add_test(tests, a_forced_drain_overrides_the_budget_of_sidecars_too);
    tcase_add_test(tests, a_sidecar_of_a_replica_for_each_node_does_not_hold_up_a_drain);
    tcase_add_test(tests, a_sidecar_that_does_not_fit_waits_and_does_not_block_its_target);
    tcase_add_loop_test(tests, a_target_prefers_memory_for_the_sidecars_of_its_own_supervisor, 0,
                        2);
    tcase_add_test(tests, a_rebalance_counts_a_target_with_its_sidecars);
    tcase_add_test(tests, a_new_target_moves_the_sidecar_but_a_job_stays);
    tcase_add_test(tests, a_sidecar_may_come_before_its_target_in_a_supervisors_order);
    tcase_add_test(tests, a_sidecar_that_cannot_be_started_fails_without_trying_other_nodes);
    tcase_add_test(tests, cycles_and_services_are_refused_as_targets);
    tcase_add_test(tests, an_unsatisfiable_placement_gives_a_warning_and_a_reason);
    tcase_add_test(tests, a_release_that_starts_nothing_warns_if_no_node_matches);
    tcase_add_test(tests, a_bound_child_keeps_its_memory_while_it_waits_or_is_stopped);
    tcase_add_test(tests, a_sidecar_waits_out_a_drain_with_its_bound_target);
    tcase_add_test(tests, a_bound_sidecar_that_starts_first_returns_to_a_node_that_is_avoided);
    tcase_add_test(tests, a_rebalance_does_not_take_a_target_from_its_bound_sidecar);
    tcase_add_test(tests, a_rollout_frees_memory_before_it_uses_it);
    tcase_add_test(tests, a_rollout_waits_for_a_node_without_stopping_the_child);
    tcase_add_test(tests, two_replacements_do_not_rely_on_the_same_memory);
    tcase_add_loop_test(tests, a_drain_stops_only_what_fits_elsewhere_as_its_plan_says, 0, 3);
    tcase_add_loop_test(tests, a_drain_keeps_a_child_until_its_dependents_have_left, 0, 3);
    tcase_add_test(tests, a_drain_keeps_the_target_of_a_running_job);
    tcase_add_test(tests, a_cycle_of_dependencies_does_not_hold_up_a_drain);
    tcase_add_test(tests, two_drains_do_not_rely_on_one_node_for_children_that_keep_apart);
    tcase_add_loop_test(
        tests, a_new_revision_that_has_lost_two_nodes_gets_no_third_until_it_is_resumed, 0, 2);
    return tests;
}
