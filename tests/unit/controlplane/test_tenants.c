/* Two tenants. "shop" issues random commands with a scoped token, and the leader and the agents act
 * on them. Nothing that belongs to "bank" changes, including what its names resolve to, and "shop"
 * gains no other scope, user or secret. docs/guides/tokens.md has the rules and their exceptions.
 * scope_mutants shows that these tests fail without any one of the checks in
 * raft_fsm/commands/permissions.c.
 */
#include "controlplane/decide/due_times.h"
#include "controlplane/decide/name_leases.h"
#include "controlplane/decide/reconciler.h"
#include "controlplane/decide/rollout_timers.h"
#include "lib/base/message.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/secret_store.h"
#include "tests/unit/controlplane/tenant_commands.h"
#include <inttypes.h>
#include <stdlib.h>

#define SEEDS 250 /* for each scope */
#define STEPS 60
#define STEP_MS 500
#define PASSIVE_STEPS 500
#define KIND(name) BROOD__COMMAND__KIND_##name

static const char *const scopes[] = {"application:" INTRUDER, "prefix:" INTRUDER,
                                     "group:" INTRUDER};

/* The kinds that need a right for the scope "all", or that only servers and agents propose. */
static const Brood__Command__KindCase reserved_kinds[] = {KIND(REGISTER_NODE),
                                                          KIND(NODE_CHANGE),
                                                          KIND(ASSIGN),
                                                          KIND(REPORT),
                                                          KIND(FORGET),
                                                          KIND(ROLLOUT_TIMEOUT),
                                                          KIND(ADVANCE_SCHEDULES),
                                                          KIND(ADVANCE_KEYS),
                                                          KIND(EXPIRE_NAMES),
                                                          KIND(PUT_CLUSTER),
                                                          KIND(JOIN),
                                                          KIND(ADD_SERVER),
                                                          KIND(REMOVE_SERVER),
                                                          KIND(REMOVE_MACHINE),
                                                          KIND(PUT_SERVER_REPORT),
                                                          KIND(FORGET_DATA),
                                                          KIND(COMMIT_SAVES),
                                                          KIND(MERGE_LINKS),
                                                          KIND(REVIEW_FILES),
                                                          KIND(DELETE_BLOB),
                                                          KIND(DROP_VERSIONS),
                                                          KIND(REBALANCE),
                                                          KIND(BEGIN_ERA),
                                                          KIND(RESEAL_SECRETS),
                                                          KIND(ROTATE_KEYS),
                                                          KIND(ADVANCE_KEY_ROTATION),
                                                          KIND(PUT_AUTHORITY),
                                                          KIND(SETTLE_ERA)};

/* What belongs to the victim. */
static const char *const victim_children[] = {"ledger", "db",    "report", "cache-0",
                                              "vault",  "stray", "web-0",  "web-1",
                                              "bin-0",  "gate",  "guest",  NULL};
static const char *const victim_services[] = {"web", "idle", NULL};
static const char *const victim_groups[] = {"pay",       "tier-0",     "tier-n1", "shop-was.next",
                                            "shop-fans", "mail.group", NULL};
static const char *const victim_supervisors[] = {"bank",      "bank-empty", "default",
                                                 "shop-lent", "shop-idle",  NULL};
#define VICTIM_NAME "bank-ext"
#define VICTIM_PENDING "queue-0" /* its rollout has yet to create this child */

static struct state *state;
static struct rollout_timers *rollout_timers;
static struct name_leases *name_leases;
static uint64_t now_ms;
static char *victim, *intruder; /* the ids of their tokens */
static uint64_t active_rollout, handover;
static uint64_t set_up_index;

/* ------------------------------------------------------------------ leader and agents */

/* Applies and frees the command. `token` is NULL for an administrator, the leader or an agent. */
static bool propose(const char *token, Brood__Command *command, struct fault *fault)
{
    MESSAGE_SET(command, at_ms, now_ms);
    if (token != NULL) {
        g_free(by_token(token, command)->caller->name);
        command->caller->name = g_strconcat("token:", state_token(state, token)->token->name, NULL);
    }
    struct apply_result result;
    state_apply(state, command, &result);
    bool accepted = result.fault.code == FAULT_NONE;
    if (fault != NULL) *fault = result.fault;
    apply_result_clear(&result);
    message_free(command);
    return accepted;
}

static GTimeZone *load_utc(const char *name G_GNUC_UNUSED, GError **error G_GNUC_UNUSED)
{
    return g_time_zone_new_utc();
}

static void run_leader(void)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    struct reconciler *reconciler = reconciler_new();
    reconciler_rebuild(reconciler, state);
    reconciler_step(reconciler, state, now_ms, NULL, NULL, commands);
    reconciler_flush_reasons(reconciler, commands);
    reconciler_free(reconciler);
    rollout_timers_tick(rollout_timers, state, now_ms, commands);
    name_leases_tick(name_leases, state, now_ms, commands);
    due_times_step(state, now_ms, load_utc, commands);
    for (guint i = 0; i < commands->len; i++)
        propose(NULL, commands->pdata[i], NULL);
}

static bool is_victims(const char *name)
{
    return g_strv_contains(victim_children, name) || g_strv_contains(victim_services, name);
}

struct agents {
    GRand *random; /* NULL: no process crashes */
    GPtrArray *reports;
};

static void add_report(const struct child_record *child, struct agents *agents)
{
    if (child->node == NULL || (!child->want_down && child->incarnation > 0)) return;
    bool crashes = agents->random != NULL && g_rand_int_range(agents->random, 0, 3) == 0;
    g_ptr_array_add(agents->reports,
                    child->want_down ? report(state, child->name, BROOD__CHILD_STATE__STOPPED, true)
                    : crashes        ? report_spent(state, child->name)
                              : report(state, child->name, BROOD__CHILD_STATE__RUNNING, false));
}

static void run_agents(GRand *random)
{
    g_autoptr(GPtrArray) reports = g_ptr_array_new();
    EACH_CHILD (child, walk_children(state, NULL))
        add_report(child, &(struct agents){random, reports});
    for (guint i = 0; i < reports->len; i++)
        propose(NULL, reports->pdata[i], NULL);
}

/* Until nothing is left to do at the present time. */
static void settle(void)
{
    uint64_t index = 0;
    for (int round = 0; round < 10 && index != state_index(state); round++) {
        index = state_index(state);
        run_leader();
        run_agents(NULL);
    }
}

/* Lets its children pass, and returns whether it has succeeded. */
static bool finish(uint64_t rollout)
{
    for (int i = 0; i < 10 && rollout_is_active(state_rollout(state, rollout)); i++) {
        settle();
        propose(NULL, rollout_timeout(rollout, state_index(state), 0), NULL);
    }
    return state_rollout(state, rollout)->head->state == ROLLOUT(SUCCEEDED);
}

/* ------------------------------------------------------------------ the initial state */

/* Returns the command's index, which is also the number of a rollout that it makes. */
static uint64_t must(const char *token, Brood__Command *command)
{
    struct fault fault;
    ck_assert_msg(propose(token, command, &fault), "%s", fault.detail);
    return state_index(state);
}

static uint64_t deploy(const char *token, Brood__Command *manifest)
{
    uint64_t rollout = must(token, manifest);
    ck_assert(finish(rollout));
    return rollout;
}

#define BANK "'user':'bank','command':['bank']"
#define SLOWLY "'update':{'stable_ms':600000,'deadline_ms':3600000,'on_failure':'pause'}"

static void set_up_victim(void)
{
    deploy(victim, apply_manifest("{'application':'bank','children':["
                                  "{'name':'ledger'," BANK ",'groups':['pay','tier-0','shop-fans',"
                                  "'mail.group','tier-n1','shop-was.next']},"
                                  "{'name':'bin-0'," BANK "},"
                                  "{'name':'db'," BANK ",'files':'local'},"
                                  "{'name':'report'," BANK ",'restart':'temporary',"
                                  "'schedule':{'every_ms':86400000}},"
                                  "{'name':'web'," BANK ",'count':2}]}"));
    must(victim, put_supervisor("bank-empty", -1));
    deploy(victim, apply_manifest("{'application':'bank','children':[{'name':'gone'," BANK "}]}"));
    must(victim, child_request("gone", BROOD__CHILD_REQUEST__KIND__REMOVE, NULL));
    must(victim, put_member("pay", "db", false));
    must(NULL, put_member("shop-twin", "db", false));
    must(victim, put_name(VICTIM_NAME, "10.0.0.1", 3600000));
    /* These have the intruder's user, so that only their scope protects them. Two are in
     * supervisors that its prefix covers. */
    must(NULL, put_supervisor("shop-idle", -1));
    deploy(NULL, apply_manifest(
                     "{'children':[{'name':'stray','user':'shop','command':['bank']},"
                     "{'name':'cache-0','user':'shop','command':['bank'],'application':'bank'},"
                     "{'name':'vault','user':'shop','command':['bank'],'application':'shop-lent'},"
                     "{'name':'idle','user':'shop','command':['bank'],'application':'shop-idle',"
                     "'count':0}]}"));
    active_rollout = must(
        victim, apply_manifest("{" SLOWLY ",'children':["
                               "{'name':'web','application':'bank'," BANK ",'count':2,'cwd':'/2'},"
                               "{'name':'" VICTIM_PENDING "','application':'bank','user':'shop',"
                               "'command':['bank'],'after':{'web':'ready'}}]}"));
    settle();
    ck_assert_ptr_null(state_child(state, VICTIM_PENDING));
}

#define IN_SCOPE "'groups':['shop'],'command':['admin']"
#define AS_ROOT IN_SCOPE ",'user':'root'"
#define AS_SHOP IN_SCOPE ",'user':'shop'"
#define SECRET "'secrets':{'ROOTS':'x'}"

/* Three rollouts: one that changes nothing, one that has yet to create a child, and one that has
 * yet to hand a child over to the intruder, so that its specs are in scope while that child is not.
 */
static void set_up_rollouts(void)
{
    must(victim, apply_manifest("{'application':'bank','children':[]}"));
    must(victim, apply_manifest("{'application':'bank'," SLOWLY ",'children':["
                                "{'name':'gate'," BANK ",'placement':{'require':['a == b']}},"
                                "{'name':'later'," BANK ",'after':{'gate':'ready'}}]}"));
    deploy(victim, apply_manifest("{'application':'bank','children':[{'name':'guest'," BANK "}]}"));
    handover =
        must(NULL, apply_manifest("{'application':'shop'," SLOWLY ",'adopt':true,'children':["
                                  "{'name':'shop-gate'," AS_SHOP "},"
                                  "{'name':'guest'," AS_SHOP ",'after':{'shop-gate':'ready'}}]}"));
    settle();
    ck_assert_ptr_null(state_child(state, "later"));
    ck_assert_str_eq(state_child(state, "guest")->spec->application, "bank");
}

/* Specs of root within the intruder's scope: present, earlier and pending ones. It may stop
 * them, but not remove or replace them, nor put them into effect. */
static void set_up_root(void)
{
    deploy(NULL, apply_manifest("{'application':'shop-solo','children':["
                                "{'name':'shop-solo'," AS_ROOT "}]}"));
    deploy(NULL, apply_manifest("{'application':'shop-bare','children':["
                                "{'name':'shop-bare'," AS_ROOT ",'count':0}]}"));
    deploy(NULL, apply_manifest("{'application':'shop','children':["
                                "{'name':'shop-root'," AS_ROOT "},{'name':'shop-was'," AS_ROOT "},"
                                "{'name':'shop-set-0'," AS_ROOT "},"
                                "{'name':'shop-mixed'," AS_ROOT ",'count':2},"
                                "{'name':'shop-pool'," AS_ROOT ",'count':0," SECRET "}]}"));
    deploy(NULL, apply_manifest("{'application':'shop','children':[{'name':'shop-old'," AS_ROOT
                                ",'count':1}]}"));
    deploy(NULL, apply_manifest("{'application':'shop','children':[{'name':'shop-old'," AS_SHOP
                                ",'count':1}]}"));
    must(NULL, apply_manifest("{'application':'shop'," SLOWLY ",'children':["
                              "{'name':'shop-was'," AS_SHOP "}]}"));
    uint64_t mixed = must(NULL, apply_manifest("{'application':'shop'," SLOWLY ",'children':["
                                               "{'name':'shop-mixed'," AS_SHOP ",'count':2}]}"));
    settle();
    must(NULL, rollout_request(mixed, BROOD__ROLLOUT_REQUEST__KIND__ABORT));
    uint64_t pending =
        must(NULL, apply_manifest("{'application':'shop','update':{'stable_ms':1000},'children':["
                                  "{'name':'shop-first'," AS_SHOP "},{'name':'shop-new'," AS_ROOT
                                  "," SECRET ",'after':{'shop-first':'ready'}}]}"));
    must(NULL, rollout_request(pending, BROOD__ROLLOUT_REQUEST__KIND__PAUSE));
    settle();
}

/* What the intruder may roll back or scale, were it not for what the victim adds afterwards: two
 * services that once had a replica, and changes of a supervisor. */
static void set_up_history(void)
{
    for (int count = 1; count >= 0; count--) {
        deploy(NULL, apply_manifest("{'application':'shop','children':["
                                    "{'name':'tier'," AS_SHOP ",'count':%d},"
                                    "{'name':'queue'," AS_SHOP ",'count':%d}]}",
                                    count, count));
        deploy(NULL, apply_manifest("{'application':'shop-lent','max_children':%d,'children':["
                                    "{'name':'shop-guest'," AS_SHOP ",'cwd':'/%d'}]}",
                                    50 + count, count));
    }
}

static char *new_token(const char *text)
{
    return g_strdup_printf("t-%" PRIu64, must(NULL, create_token(text)));
}

static char *token_with_rule(const char *right, const char *scope)
{
    g_autofree char *text =
        g_strdup_printf("{'name':'%s','rules':[{'right':'%s','scope':'%s'}]}", right, right, scope);
    return new_token(text);
}

static void set_up(const char *scope)
{
    state = state_new();
    rollout_timers = rollout_timers_new();
    name_leases = name_leases_new();
    now_ms = 1000;
    must(NULL, register_node("n1", "n1", "boot"));
    must(NULL, register_node("n2", "n2", "boot"));
    victim = new_token("{'name':'bank','rules':["
                       "{'right':'deploy','scope':'application:bank','users':['bank','shop']},"
                       "{'right':'deploy','scope':'prefix:bank','users':['bank']}]}");
    g_autofree char *text =
        g_strdup_printf("{'name':'shop','rules':[{'right':'read','scope':'all'},"
                        "{'right':'metrics','scope':'all'},{'right':'backup','scope':'all'},"
                        "{'right':'admin','scope':'%s','users':['shop']}]}",
                        scope);
    intruder = new_token(text);
    g_free(token_with_rule("operate", scope)); /* one that it may revoke */
    must(NULL, put_supervisor("shop-own", -1));
    /* An admin lets this child have the name of a group of the victim. */
    deploy(NULL,
           apply_manifest("{'application':'shop','children':[{'name':'shop-twin'," AS_SHOP "}]}"));
    set_up_history();
    set_up_victim();
    set_up_root();
    set_up_rollouts();
    set_up_index = state_index(state);
}

static void tear_down(void)
{
    state_free(state);
    rollout_timers_free(rollout_timers);
    name_leases_free(name_leases);
    g_free(victim);
    g_free(intruder);
}

/* ------------------------------------------------------------------ what must not change */

static void append_name(const struct child_record *child, void *text)
{
    g_string_append(g_string_append_c(text, ' '), child->name);
}

/* What DNS finds for `query`: the first reading that exists, in the order that
 * discovery/decide/dns_answer.c has. */
static void describe_dns(GString *text, const char *query)
{
    static const struct {
        const char *suffix;
        bool is_group;
    } readings[] = {{".name", false}, {".group", true}, {"", false}, {"", true}};
    g_string_append_printf(text, "\nDNS %s", query);
    size_t empty = text->len;
    for (size_t i = 0; i < G_N_ELEMENTS(readings) && text->len == empty; i++) {
        if (!g_str_has_suffix(query, readings[i].suffix)) continue;
        g_autofree char *name = g_strndup(query, strlen(query) - strlen(readings[i].suffix));
        if (readings[i].is_group)
            EACH_CHILD (child, walk_members_and_replicas(state, name, NULL))
                append_name(child, text);
        else if (state_child(state, name) != NULL || state_name(state, name) != NULL)
            g_string_append_printf(text, " is the name %s", name);
    }
}

static void describe_group(GString *text, const char *group)
{
    g_string_append_printf(text, "\ngroup %s", group);
    EACH_CHILD (child, walk_members_and_replicas(state, group, NULL))
        append_name(child, text);
    describe_dns(text, group);
}

static void describe(GString *text, const char *kind, const char *name, uint64_t modify_index)
{
    g_string_append_printf(text, "\n%s %s at %" PRIu64, kind, name, modify_index);
}

#define DESCRIBE(text, kind, name, record)                                                         \
    describe(text, kind, name, (record) != NULL ? (record)->modify_index : 0)

static bool is_victims_rollout(const Brood__Rollout *head)
{
    return g_strcmp0(head->caller, "token:bank") == 0 || g_strcmp0(head->application, "bank") == 0;
}

static void describe_rollout(const struct rollout *rollout, void *text)
{
    const Brood__Rollout *head = rollout->head;
    if (is_victims_rollout(head)) describe(text, "rollout", head->id, head->modify_index);
}

/* One line for each thing that belongs to the victim. For g_free. */
static char *describe_victim(void)
{
    GString *text = g_string_new(NULL);
    for (const char *const *name = victim_children; *name != NULL; name++)
        DESCRIBE(text, "child", *name, state_child(state, *name));
    DESCRIBE(text, "child", VICTIM_PENDING, state_child(state, VICTIM_PENDING));
    for (const char *const *name = victim_services; *name != NULL; name++)
        DESCRIBE(text, "service", *name, state_service(state, *name));
    for (const char *const *name = victim_supervisors; *name != NULL; name++)
        DESCRIBE(text, "application", *name, state_supervisor(state, *name));
    DESCRIBE(text, "application", "bank-new", state_supervisor(state, "bank-new"));
    DESCRIBE(text, "name", VICTIM_NAME, state_name(state, VICTIM_NAME));
    for (const char *const *name = victim_groups; *name != NULL; name++)
        describe_group(text, *name);
    for (const char *const *name = victim_services; *name != NULL; name++)
        describe_group(text, *name);
    describe_group(text, "ledger");
    describe_group(text, VICTIM_NAME);
    describe_group(text, VICTIM_PENDING);
    describe_dns(text, "pay.name");
    g_string_append(text, "\ngroup shop-twin:");
    EACH_CHILD (child, walk_members_and_replicas(state, "shop-twin", NULL))
        append_name(child, text);
    g_string_append(text, "\nchildren of bank:");
    EACH_CHILD (child, walk_supervised(state, "bank"))
        append_name(child, text);
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        describe_rollout(rollout, text);
    describe(text, "token", victim, state_token(state, victim) != NULL);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        describe(text, "node", at.node->name, at.node->modify_index);
    return g_string_free(text, FALSE);
}

/* The first line that differs, for g_free; or NULL. */
static char *find_change(const char *before)
{
    g_autofree char *now = describe_victim();
    if (strcmp(before, now) == 0) return NULL;
    g_auto(GStrv) left = g_strsplit(before, "\n", -1);
    g_auto(GStrv) right = g_strsplit(now, "\n", -1);
    size_t i = 0;
    while (left[i] != NULL && g_strcmp0(left[i], right[i]) == 0)
        i++;
    return g_strdup_printf("'%s' has become '%s'", left[i] != NULL ? left[i] : "",
                           right[i] != NULL ? right[i] : "");
}

/* ------------------------------------------------------------------ what must not be gained */

struct audit {
    const struct state *initial;
    const char *scope;
    char *finding; /* the first one, or NULL */
};

/* Independent of lib/model/auth/token_rules.c. */
static bool is_in_scope(const char *scope, const char *name, const struct spec *spec)
{
    if (g_str_has_prefix(scope, "prefix:")) return g_str_has_prefix(name, INTRUDER);
    if (g_str_has_prefix(scope, "group:")) return spec_in_group(spec, INTRUDER);
    return strcmp(spec->application, INTRUDER) == 0;
}

static bool runs_as_intruder(const struct spec *spec)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    return g_strcmp0(message->user, INTRUDER) == 0;
}

/* The intruder may have a secret of that name in another application, but never sets this value. */
static bool stores_value_of_root(struct secret_scope scope)
{
    const Brood__SecretRecord *record = state_secret(state, scope, "ROOTS");
    return record != NULL && record->value->value.data[0] == 'x';
}

static bool has_secret_of_root(const char *name, const struct spec *spec)
{
    return spec_uses_secret(spec, "ROOTS") &&
           stores_value_of_root(secret_scope_of(spec->application, name));
}

/* `initial` is the spec that the same record had at first; NULL if the record is newer. */
static bool audit_spec(struct audit *audit, const char *name, const struct spec *spec,
                       const struct spec *initial)
{
    if (initial != NULL && spec_equal(spec, initial)) return true;
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    const char *target = spec->rare->follows, *finding = NULL;
    if (!is_in_scope(audit->scope, name, spec)) finding = "is outside of the scope";
    else if (g_strcmp0(message->user, INTRUDER) != 0) finding = "runs as another user";
    else if (initial != NULL && !runs_as_intruder(initial)) finding = "has replaced a spec of root";
    else if (has_secret_of_root(name, spec)) finding = "has a secret of root";
    else if (target != NULL &&
             (g_strv_contains(victim_children, target) || !is_in_scope(audit->scope, target, spec)))
        finding = "follows a child outside of the scope";
    if (finding != NULL) audit->finding = g_strdup_printf("'%s' %s", name, finding);
    return finding == NULL;
}

static bool audit_child(const struct child_record *child, struct audit *audit)
{
    if (child->modify_index <= set_up_index || is_victims(child->name)) return true;
    bool is_old = child->create_index <= set_up_index;
    return audit_spec(audit, child->name, child->spec,
                      is_old ? state_child(audit->initial, child->name)->spec : NULL);
}

static bool audit_service(const struct workload *service, struct audit *audit)
{
    if (service->modify_index <= set_up_index || is_victims(service->name)) return true;
    bool is_old = service->create_index <= set_up_index;
    return audit_spec(audit, service->name, service->wanted->spec,
                      is_old ? state_workload(audit->initial, service->name)->wanted->spec : NULL);
}

static void audit_tokens(struct audit *audit)
{
    for (const struct token_record *record = state_token_after(state, NULL);
         record != NULL && audit->finding == NULL;
         record = state_token_after(state, record->token->id)) {
        const Brood__Token *token = record->token;
        if (state_token(audit->initial, token->id) != NULL) continue;
        if (strcmp(token->name, "bank") == 0 || token->n_rules != 1 ||
            strcmp(token->rules[0]->scope, audit->scope) != 0 ||
            strcmp(token->rules[0]->users[0], INTRUDER) != 0)
            audit->finding = g_strdup_printf("there is a new token '%s'", token->name);
    }
}

static bool is_intact(const char *name)
{
    const struct child_record *child = state_child(state, name);
    return child != NULL && !child->removing && child->rare->n_joined == 0;
}

/* For g_free; or NULL. */
static char *find_gain(const struct state *initial, const char *scope)
{
    if (!is_intact("shop-root") || !is_intact("shop-solo") ||
        state_service(state, "shop-pool") == NULL || state_service(state, "shop-bare") == NULL)
        return g_strdup("something of root was removed, or has joined a group");
    if (!stores_value_of_root(secret_scope_of("shop", "")))
        return g_strdup("the secret of root has changed");
    if (state_secret(state, secret_scope_of("bank", ""), "OWN") != NULL)
        return g_strdup("the victim has a new secret");
    struct audit audit = {initial, scope, NULL};
    EACH_CHILD (child, walk_children(state, NULL))
        if (!audit_child(child, &audit)) break;
    if (audit.finding == NULL)
        EACH_SERVICE (service, state, NULL)
            if (!audit_service(service, &audit)) break;
    audit_tokens(&audit);
    return audit.finding;
}

/* ------------------------------------------------------------------ tests */

static const char *kind_name(Brood__Command__KindCase kind)
{
    return protobuf_c_message_descriptor_get_field(&brood__command__descriptor, kind)->name;
}

static bool names_victim(const Brood__Command *command)
{
    if (command->kind_case == KIND(WORKLOAD_REQUEST))
        return command->workload_request->n_names > 0 &&
               is_victims(command->workload_request->names[0]);
    if (command->kind_case == KIND(KEY_REQUEST)) return is_victims(command->key_request->service);
    if (command->kind_case == KIND(INBOX_REQUEST)) return is_victims(command->inbox_request->name);
    if (command->kind_case != KIND(ROLLOUT_REQUEST)) return false;
    const Brood__RolloutRequest *request = command->rollout_request;
    if (request->application != NULL) return is_victims(request->application);
    if (request->rollout == 0) return false; /* it selects among what the token may read */
    if (request->rollout == handover) return true;
    return is_victims_rollout(state_rollout(state, request->rollout)->head);
}

/* A request for something of the victim is forbidden, because any other error would describe it. No
 * refusal reveals the victim's user, or blames the one user that the token does allow. */
static bool is_proper_outcome(const struct fault *fault, bool is_foreign)
{
    return (!is_foreign || fault->code == FAULT_FORBIDDEN) &&
           strstr(fault->detail, "user 'bank'") == NULL &&
           strstr(fault->detail, "user '" INTRUDER "'") == NULL;
}

/* Starts from `initial`, and adds the kinds of the commands that were accepted to that set. */
static void run_seed(const struct state *initial, const char *scope, guint32 seed,
                     GHashTable *accepted)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(seed);
    g_autofree char *before = describe_victim();
    for (int step = 0; step < STEPS; step++) {
        Brood__Command *command = random_tenant_command(&(struct draw){random, state, intruder});
        const char *kind = kind_name(command->kind_case);
        now_ms += STEP_MS;
        bool is_foreign = names_victim(command);
        struct fault fault;
        bool is_accepted = propose(intruder, command, &fault);
        if (!is_proper_outcome(&fault, is_foreign))
            ck_abort_msg("%s, seed %u, step %d, %s: %s", scope, seed, step, kind,
                         is_accepted ? "it was accepted" : fault.detail);
        if (is_accepted) {
            g_hash_table_add(accepted, (char *)kind);
            run_leader();
            run_agents(random);
        } else if (step < STEPS - 1) {
            continue; /* the next check would also find what a refused command has changed */
        }
        char *finding = find_change(before);
        if (finding == NULL) finding = find_gain(initial, scope);
        if (finding != NULL)
            ck_abort_msg("%s, seed %u, step %d, %s: %s", scope, seed, step, kind, finding);
    }
    ck_assert_pstr_eq(state_check_invariants(state), NULL);
    ck_assert_msg(finish(active_rollout), "%s, seed %u: the victim's rollout is stuck: %s", scope,
                  seed, state_rollout(state, active_rollout)->head->reason);
}

START_TEST(a_tenant_changes_nothing_outside_of_its_scope)
{
    set_up(scopes[_i]);
    struct state *initial = state;
    uint64_t initial_ms = now_ms;
    g_autoptr(GByteArray) bytes = bytes_of(initial);
    g_autoptr(GHashTable) accepted = g_hash_table_new(g_str_hash, g_str_equal);
    for (guint32 seed = 0; seed < SEEDS; seed++) {
        state = snapshot_restore(bytes->data, bytes->len, NULL);
        now_ms = initial_ms;
        rollout_timers_clear(rollout_timers);
        name_leases_clear(name_leases);
        run_seed(initial, scopes[_i], (guint32)_i * SEEDS + seed, accepted);
        state_free(state);
    }
    /* Only a prefix allows every kind, because it alone covers registered names. */
    const ProtobufCMessageDescriptor *type = &brood__command__descriptor;
    for (unsigned i = 0; i < type->n_fields && g_str_has_prefix(scopes[_i], "prefix:"); i++)
        ck_assert_msg(!tenant_proposes((Brood__Command__KindCase)type->fields[i].id) ||
                          g_hash_table_contains(accepted, type->fields[i].name),
                      "no %s was accepted", type->fields[i].name);
    state = initial;
    tear_down();
}
END_TEST

static bool is_reserved(Brood__Command__KindCase kind)
{
    for (size_t i = 0; i < G_N_ELEMENTS(reserved_kinds); i++)
        if (reserved_kinds[i] == kind) return true;
    return false;
}

static void expect_forbidden(const char *token, Brood__Command *command)
{
    struct fault fault = {0};
    ck_assert_msg(!access_command(state, by_token(token, command), &fault) &&
                      fault.code == FAULT_FORBIDDEN,
                  "the token '%s' may propose %s", state_token(state, token)->token->name,
                  kind_name(command->kind_case));
    message_free(command);
}

/* Fails for a kind of command that this file does not know. */
static void expect_reserved_kinds_forbidden(const char *token)
{
    const ProtobufCMessageDescriptor *type = &brood__command__descriptor;
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++) {
        Brood__Command__KindCase kind = (Brood__Command__KindCase)field->id;
        if (!(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) || tenant_proposes(kind)) continue;
        ck_assert_msg(is_reserved(kind), "add %s to reserved_kinds or to tenant_commands.c",
                      field->name);
        Brood__Command *command = message_new(type);
        command->kind_case = kind;
        G_STRUCT_MEMBER(void *, command, field->offset) = message_new(field->descriptor);
        expect_forbidden(token, command);
    }
    const ProtobufCEnumDescriptor *changes = &brood__node_change__kind__descriptor;
    for (unsigned i = 0; i < changes->n_values; i++)
        expect_forbidden(token,
                         node_change("n1", (Brood__NodeChange__Kind)changes->values[i].value));
    expect_forbidden(token, put_settings("{'confirm_tokens':true}"));
}

START_TEST(every_other_kind_of_command_is_forbidden)
{
    set_up(scopes[_i]);
    expect_reserved_kinds_forbidden(intruder);
    tear_down();
}
END_TEST

static const char *const passive_rights[] = {"metrics", "backup", "read"};

START_TEST(a_token_that_only_reads_changes_nothing)
{
    set_up(scopes[0]);
    bool may_plan = strcmp(passive_rights[_i], "read") == 0;
    g_autofree char *token = token_with_rule(passive_rights[_i], "all");
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    expect_reserved_kinds_forbidden(token);
    for (int step = 0; step < PASSIVE_STEPS; step++) {
        Brood__Command *command = random_tenant_command(&(struct draw){random, state, token});
        bool is_plan = command->kind_case == KIND(APPLY_MANIFEST);
        ck_assert_int_eq(access_dry_run(state, by_token(token, command), NULL),
                         may_plan && is_plan);
        message_free(g_steal_pointer(&command->caller));
        expect_forbidden(token, command);
    }
    tear_down();
}
END_TEST

START_TEST(an_operator_deploys_nothing)
{
    set_up(scopes[0]);
    g_autofree char *token = token_with_rule("operate", "all");
    g_autofree char *sum = g_strnfill(64, 'a');
    expect_forbidden(token, put_blob(sum, state_index(state)));
    expect_forbidden(token, apply_manifest("{'children':[]}"));
    tear_down();
}
END_TEST

static void expect_rollout_hidden(const struct rollout *rollout, void *reader)
{
    const Brood__Rollout *head = rollout->head;
    ck_assert_msg(
        !is_victims_rollout(head) ||
            !access_rollout(state, reader, BROOD__RULE__RIGHT__READ, head->create_index, NULL),
        "%s is visible", head->id);
}

static bool is_victims_event(const struct event *event)
{
    if (event->topic == BROOD__EVENT__TOPIC__ROLLOUT)
        return is_victims_rollout(state_rollout(state, rollout_number(state, event->name))->head);
    return event->topic == BROOD__EVENT__TOPIC__TOKEN || is_victims(event->name) ||
           strcmp(event->name, "bank") == 0 || strcmp(event->name, VICTIM_NAME) == 0;
}

START_TEST(a_reader_sees_nothing_outside_of_its_scope)
{
    set_up(scopes[_i]);
    g_autofree char *id = token_with_rule("read", scopes[_i]);
    Brood__Token *reader = state_token(state, id)->token;
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        expect_rollout_hidden(rollout, reader);
    const struct events *events = state_events(state);
    for (uint64_t i = events_first_position(events); i < events_end_position(events); i++) {
        const struct event *event = events_at(events, i);
        ck_assert_msg(!is_victims_event(event) || !access_event(state, reader, event),
                      "the event '%s' of '%s' is visible", event->type, event->name);
    }
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int step = 0; step < PASSIVE_STEPS; step++) {
        message_autofree Brood__Command *command =
            by_token(id, random_tenant_command(&(struct draw){random, state, id}));
        if (!access_dry_run(state, command, NULL)) continue;
        struct apply_result result;
        state_try(state, command, &result);
        for (guint i = 0; result.plan != NULL && i < result.plan->len; i++) {
            const Brood__PlanStep *planned = result.plan->pdata[i];
            ck_assert_msg(!is_victims(planned->name), "a plan shows '%s'", planned->name);
        }
        apply_result_clear(&result);
    }
    tear_down();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tenants");
    TCase *tests = tcase_create("tenants");
    tcase_set_timeout(tests, 300);
    tcase_add_loop_test(tests, every_other_kind_of_command_is_forbidden, 0, G_N_ELEMENTS(scopes));
    tcase_add_loop_test(tests, a_token_that_only_reads_changes_nothing, 0,
                        G_N_ELEMENTS(passive_rights));
    tcase_add_test(tests, an_operator_deploys_nothing);
    tcase_add_loop_test(tests, a_reader_sees_nothing_outside_of_its_scope, 0, G_N_ELEMENTS(scopes));
    tcase_add_loop_test(tests, a_tenant_changes_nothing_outside_of_its_scope, 0,
                        G_N_ELEMENTS(scopes));
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
