/* holds RECORDS [SCENARIO...] — the longest CPU time for which each kind of command, plan and tick
 * holds a server's loop or its state lock.
 *
 * The cluster has RECORDS replicas in one supervisor, and a node for every 25 of them. Each
 * scenario adds the largest input that RECORDS and the limits allow. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/era.h"
#include "tests/bench/holds_rig.h"
#include <malloc.h>
#include <stdio.h>

#define AT_ONCE "'update':{'stable_ms':0,'max_parallel':0}"
#define NODE(kind) BROOD__NODE_CHANGE__KIND__##kind
#define STEER(kind) BROOD__ROLLOUT_REQUEST__KIND__##kind

static unsigned records;

static unsigned up_to(unsigned limit)
{
    return MIN(records, limit);
}

/* A release of `count` entries PREFIX0, PREFIX1, ... with `fields`, of which each manifest has
 * `per_manifest`, and the settings `head`. */
static Brood__Command *release(const char *head, const char *prefix, unsigned count,
                               unsigned per_manifest, const char *fields)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (unsigned i = 0; i < count; i++) {
        if (i % per_manifest != 0) g_string_append(text, ",");
        else g_string_append_printf(text, "%s{%s,'children':[", i > 0 ? "]}," : "", head);
        g_string_append_printf(text, "{'name':'%s%u',%s}", prefix, i, fields);
    }
    return apply_manifest("{'manifests':[%s]}]}", text->str);
}

/* Adds `count` entries in as many releases as that takes. */
static void add_entries(const char *application, unsigned count, unsigned per_release,
                        const char *fields)
{
    g_autofree char *head = g_strdup_printf("'application':'%s'," AT_ONCE, application);
    for (unsigned i = 0; i < count; i += per_release) {
        g_autofree char *prefix = g_strdup_printf("%s%ux", application, i);
        submit(release(head, prefix, MIN(per_release, count - i), per_release, fields));
    }
}

static void remove_supervisor(const char *name)
{
    submit(delete_supervisor(name));
    while (supervisor_to_empty(state) != NULL)
        submit(delete_supervisor(name));
    tick();
    settle(NULL);
}

static void build_cluster(void)
{
    situation = "building the cluster";
    for (unsigned i = 0; i + 1 < MIN(records / 25, LIMIT_NODES); i++) {
        g_autofree char *name = g_strdup_printf("n%u", i);
        submit(register_node(name, name, "boot"));
    }
    submit(register_node("full", "full", "boot"));
    add_entries("fleet", records / 1000, 1, "'command':['x'],'count':1000");
    settle(NULL);
    elect();
}

/* Creates, replaces, rolls back and prunes the entries. */
static void cycle_release(unsigned count, unsigned per_manifest, const char *fields)
{
    static const char head[] = "'application':'big','prune':true," AT_ONCE;
    g_autofree char *first = g_strdup_printf("'command':['x']%s", fields);
    g_autofree char *second = g_strdup_printf("'command':['y']%s", fields);
    submit(by_team(release(head, "r", count, per_manifest, first)));
    tick();
    settle(NULL);
    uint64_t rollout = submit(by_team(release(head, "r", count, per_manifest, second)));
    submit(rollout_timeout(rollout, state_index(state), 0));
    submit(rollout_request(rollout, STEER(PAUSE)));
    submit(rollout_request(rollout, STEER(RESUME)));
    submit(by_team(rollout_request(rollout, STEER(ROLLBACK))));
    settle(NULL);
    submit(apply_manifest("{%s,'allow_empty':true,'children':[]}", head));
    remove_supervisor("big");
}

static void releases(void)
{
    unsigned children = up_to(LIMIT_RELEASE_CHILDREN);
    unsigned entries = up_to(LIMIT_RELEASE_ENTRIES);
    situation = "the largest release of replicas";
    cycle_release(children / 1000, 1, ",'count':1000");
    situation = "the largest release of children";
    cycle_release(entries, 1000, "");
    situation = "the largest release of services";
    g_autofree char *count = g_strdup_printf(",'count':%u", children / entries);
    cycle_release(entries, 100, count);
    situation = "the largest release in bytes";
    g_autoptr(GString) fields = g_string_new(",'env':{'A':'b'");
    for (unsigned i = 0; fields->len < (LIMIT_RELEASE_MIB << 20) / 1000 - 200; i++)
        g_string_append_printf(fields, ",'SETTING_%u':'%032u'", i, i);
    g_string_append(fields, "}");
    cycle_release(1000, 1000, fields->str);
    situation = "a release of per-node services";
    cycle_release(MAX(1, children / (unsigned)state_node_count(state)), 1000,
                  ",'count':'per_node'");
}

static void rollouts(void)
{
    measure_rollouts(records);
}

static void manifests(void)
{
    situation = "1,000 manifests for the largest application";
    submit(release("'application':'fleet'," AT_ONCE, "m", 1000, 1, "'command':['x']"));
    settle(NULL);
    situation = "too many per-node replicas";
    if (offer(by_team(
            release("'application':'big'", "p", 1000, 1000, "'command':['x'],'count':'per_node'"))))
        remove_supervisor("big");
    situation = "pruning the largest application";
    if (records > LIMIT_RELEASE_CHILDREN)
        offer(apply_manifest(
            "{'application':'fleet','prune':true,'allow_empty':true,'children':[]}"));
}

static void operate_service(void)
{
    settle(NULL);
    submit(service_request("{'name':'web','kind':'signal','signal':'SIGHUP'}"));
    submit(service_request("{'name':'web','kind':'restart'}"));
    submit(service_request("{'name':'web','kind':'stop'}"));
    submit(service_request("{'name':'web','kind':'start'}"));
    submit(service_request("{'name':'web','kind':'remove'}"));
    settle(NULL);
    submit(rollback_request("web", 0));
    submit(service_request("{'name':'web','kind':'remove','purge':true}"));
    settle(NULL);
}

static void services(void)
{
    situation = "a service on every node";
    submit(apply_manifest("{" AT_ONCE
                          ",'children':[{'name':'web','command':['x'],'count':'per_node'}]}"));
    operate_service();
    situation = "a service with the most running workers";
    unsigned workers = up_to(10000);
    submit(apply_manifest("{" AT_ONCE ",'children':[{'name':'web','command':['x'],'channel':true,"
                          "'count':'on_demand','on_demand':{'max_running':%u}}]}",
                          workers));
    for (unsigned i = 0; i < workers; i++) {
        g_autofree char *key = g_strdup_printf("key%u", i);
        submit(key_request(key, false));
    }
    submit(advance_keys("web"));
    settle(NULL);
    submit(restore_versions("web", "{'undo':1}"));
    for (unsigned i = 0; i <= workers; i += KEY_TIMERS_BATCH)
        submit(advance_keys("web"));
    situation = "the most running workers, in batches";
    submit(apply_manifest("{'update':{'stable_ms':0},'children':[{'name':'web','command':['y'],"
                          "'channel':true,'count':'on_demand','on_demand':{'max_running':%u}}]}",
                          workers));
    operate_service();
}

static void plan_drain(const char *node)
{
    Brood__DrainRequest request = BROOD__DRAIN_REQUEST__INIT;
    hold_begin();
    Brood__DrainPlan *plan = drain_plan(state, state_node(state, node), &request);
    hold_end("plan_node_change");
    message_free(plan);
}

static void operate_full_node(const char *fields)
{
    add_entries("local", up_to(LIMIT_NODE_CHILDREN - 100) / 100, 10, fields);
    settle("full");
    submit(node_change("full", NODE(SILENT)));
    submit(node_change("full", NODE(HEARD)));
    submit(node_change("full", NODE(LOST)));
    submit(register_node("full", "full", "boot"));
    settle("full");
    submit(register_node("full", "full", "reboot"));
    settle("full");
    plan_drain("full");
    submit(node_change("full", NODE(DRAIN)));
    submit(register_node("n0", "n0", "boot"));
    tick();
    submit(forced_drain("full"));
    submit(node_change("full", NODE(UNCORDON)));
    remove_supervisor("local");
}

static void nodes(void)
{
    situation = "a full node";
    operate_full_node("'command':['x'],'count':100");
    situation = "a full node whose children fit nowhere else";
    operate_full_node("'command':['x'],'count':100,'placement':{'require':['node == full']}");
}

static void balance(void)
{
    situation = "a rebalance";
    submit(rebalance_command(state, false));
    for (unsigned i = 0; i < 30; i++)
        tick();
    submit(rebalance_command(state, true));
    settle(NULL);
}

static void unplaced(void)
{
    situation = "children that fit nowhere";
    add_entries("lost", records / 2000 + 1, 1,
                "'command':['x'],'count':1000,'placement':{'require':['node == none']}");
    elect();
    for (unsigned i = 0; i < 100; i++)
        tick();
    for (unsigned i = 0; i < 500; i++)
        submit(register_node("n0", "n0", "boot"));
    tick();
    elect();
    remove_supervisor("lost");
}

static void schedules(void)
{
    situation = "schedules that are due together";
    add_entries("cron", records / 10, 1000, "'command':['x'],'schedule':{'cron':'* * * * *'}");
    for (unsigned i = 0; i < 20; i++) {
        tick();
        pass_time(10000);
    }
    remove_supervisor("cron");
}

static void small_records(void)
{
    situation = "the most tokens, names and blobs";
    for (unsigned i = 0; i < up_to(LIMIT_TOKENS - 2); i++) {
        g_autofree char *name = g_strdup_printf("name%u", i);
        g_autofree char *sum = g_strdup_printf("%064u", i);
        g_autofree char *token = g_strdup_printf(
            "{'name':'%s','ttl_ms':60000,'rules':[{'right':'read','scope':'all'}]}", name);
        submit(create_token(token));
        submit(put_name(name, "127.0.0.1", LIMIT_NAME_TTL_MIN_MS));
        if (i < LIMIT_BLOBS) submit(put_blob(sum, state_index(state)));
    }
    hold_begin();
    struct snapshot *snapshot = snapshot_take(state);
    hold_end("snapshot");
    g_autoptr(GByteArray) bytes = snapshot_serialise(snapshot);
    snapshot_free(snapshot);
    hold_begin();
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    hold_end("snapshot_restore");
    state_free(restored);
    g_autofree char *sum = g_strdup_printf("%064u", 0u);
    submit(delete_blob(sum));
    submit(delete_name("name0"));
    const char *id = NULL;
    EACH_TOKEN (record, state)
        if (g_str_equal(record->token->name, "name0")) id = record->token->id;
    submit(revoke_token(id));
    for (unsigned i = 0; i < 20; i++) {
        pass_time(100);
        tick();
    }
    submit(node_change("full", NODE(LOST)));
    pass_time(LIMIT_NODE_RETENTION_DEFAULT_MS);
    submit(sweep_command());
    submit(register_node("full", "full", "boot"));
    submit(join_node("joined", sum));
}

static void administration(void)
{
    situation = "one record";
    submit(put_child("single", "x"));
    submit(put_member("group", "single", false));
    submit_json("commit_saves", "{'node':'n0','saves':[{'name':'single','copy_epoch':1}]}");
    submit_json("merge_links", "{'name':'single','link':{'content_id':1}}");
    submit_json("restore_versions", "{'name':'single','request':{'version':1}}");
    submit_json("review_files", "{'node':'n0','copies':[{'name':'single'}]}");
    submit(child_request("single", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    submit(forget_data("n0", "single", true));
    submit(put_settings("{'lease_ms':20000}"));
    submit_json("add_server", "{'id':1,'raft':'a:1','http':'a:2','token':'a'}");
    submit_json("add_server", "{'id':2,'raft':'b:1','http':'b:2','token':'b'}");
    submit_json("remove_server", "{'id':2}");
    submit_json("remove_machine", "{'name':'server-2','server':2}");
    submit_json("put_authority",
                "{'authority':{'version':1,'certificate':'c','fingerprint':'f',"
                "'expires_at':'2036-01-01T00:00:00.000Z',"
                "'key':{'key':'ca','value':'k'},'bundle':'c','lifetime_ms':1,'first_version':1}}");
}

static void secrets(void)
{
    situation = "a batch of replicas with secrets";
    add_entries("sealed", up_to(4000) / 1000, 1,
                "'command':['x'],'count':1000,'secrets':{'A':'b'}");
    submit(put_secrets("sealed", "'A':'new'"));
    add_entries("private", records / 10, 1000, "'command':['x'],'secrets':{'A':'c'}");
    situation = "secrets in replicas, and in a tenth as many specs as there are records";
    submit_json("add_server", "{'id':1,'raft':'a:1','http':'a:2','token':'a'}");
    submit_json("put_server_report",
                "{'id':1,'report':{'version':'1','format':1000,'secrets_keys':['key']}}");
    submit(reseal_stored(state, "key"));
    remove_supervisor("sealed");
    remove_supervisor("private");
}

static void change_strategy(const char *name)
{
    Brood__Command *command = put_supervisor(name, -1);
    MESSAGE_SET(command->put_supervisor->spec, strategy,
                BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ALL);
    offer(command);
}

static void supervisors(void)
{
    situation = "the largest one_for_all application";
    add_entries("all", up_to(LIMIT_COUPLED_CHILDREN), 1000, "'command':['x']");
    settle(NULL);
    change_strategy("all");
    submit(report_spent(state, "all0x0"));
    submit(put_supervisor("all", -1));
    remove_supervisor("all");
    situation = "the largest application";
    change_strategy("fleet");
    submit(by_team(delete_supervisor("fleet")));
    remove_supervisor("fleet");
}

static void removals(void)
{
    situation = "the largest removal";
    unsigned entries = up_to(LIMIT_RELEASE_ENTRIES);
    g_autofree char *fields =
        g_strdup_printf("'command':['x'],'count':%u", up_to(LIMIT_RELEASE_CHILDREN) / entries);
    submit(release("'application':'big'," AT_ONCE, "r", entries, 100, fields));
    tick();
    settle(NULL);
    submit(by_team(workload_request("{'kind':'remove','applications':['big']}")));
    tick();
    settle(NULL);
    pass_time(LIMIT_NODE_RETENTION_DEFAULT_MS);
    submit(sweep_command());
}

static void recovery(void)
{
    situation = "a recovery of the emptied cluster; it runs before the server starts";
    submit(era_command_new(state, state_steady_ms(state), NULL));
    submit(settle_era_command(state));
}

static const struct {
    const char *name;
    void (*run)(void);
} scenarios[] = {
    {"releases", releases},
    {"rollouts", rollouts},
    {"manifests", manifests},
    {"services", services},
    {"nodes", nodes},
    {"balance", balance},
    {"unplaced", unplaced},
    {"schedules", schedules},
    {"small_records", small_records},
    {"secrets", secrets},
    {"administration", administration},
    {"supervisors", supervisors},
    {"removals", removals},
    {"recovery", recovery},
};

int main(int argc, char **argv)
{
    guint64 number;
    if (argc < 2 || !g_ascii_string_to_unsigned(argv[1], 10, 1000, LIMIT_CHILDREN, &number, NULL)) {
        fprintf(stderr, "usage: holds RECORDS [SCENARIO...]\n");
        return 2;
    }
    records = (unsigned)number;
    bool runs_all = argc == 2;
    mallopt(M_MXFAST, 0); /* as in the server */
    rig_open();
    build_cluster();
    for (size_t i = 0; i < G_N_ELEMENTS(scenarios); i++)
        if (runs_all || g_strv_contains((const char *const *)argv + 2, scenarios[i].name))
            scenarios[i].run();
    rig_close(runs_all);
    return 0;
}
