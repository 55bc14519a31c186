#include "tests/unit/controlplane/tenant_commands.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/tokens.h"

#define PICK(draw, pool) ((pool)[below(draw, G_N_ELEMENTS(pool))])
#define ONE_OF(draw, ...) PICK(draw, ((const char *const[]){__VA_ARGS__}))

/* See set_up in test_tenants.c for what has these names. */
static const char *const own_names[] = {"shop-a",   "shop-b",   "shop-root", "shop-pool",
                                        "shop-was", "shop-new", "shop-set",  "shop-mixed"};
static const char *const other_names[] = {
    "ledger",   "db",        "report",   "vault", "stray", "web",      "web-0",
    "web-2",    "idle",      "pay",      "tier",  "cache", "queue",    "queue-0",
    "bank-ext", "shop-fans", "pay.name", "later", "bin",   "shop-twin"};
static const char *const groups[] = {"pay",    "web",  "idle",    "tier-0",   "shop-fans",
                                     "ledger", "mail", "queue-0", "bank-ext", "misc"};
static const char *const supervisors[] = {"shop",      "default",   "bank",     "bank-new",
                                          "shop-lent", "shop-idle", "shop-own", "bank-empty",
                                          "shop-solo", "shop-bare"};
static const char *const secrets[] = {"'OWN':'y'",  "'OWN':null",   "'ROOTS':'y'",
                                      "'ROOTS':{}", "'ROOTS':null", "'ALIAS':{'name':'ROOTS'}"};

static size_t below(const struct draw *draw, size_t limit)
{
    return (size_t)g_rand_int_range(draw->random, 0, (gint32)limit);
}

static bool one_in(const struct draw *draw, size_t count)
{
    return below(draw, count) == 0;
}

static int any_value(const struct draw *draw, const ProtobufCEnumDescriptor *type)
{
    return type->values[below(draw, type->n_values)].value;
}

static const char *any_name(const struct draw *draw)
{
    return one_in(draw, 2) ? PICK(draw, own_names) : PICK(draw, other_names);
}

/* ------------------------------------------------------------------ specs */

static void append_entry(const struct draw *draw, GString *text, const char *application,
                         bool is_service)
{
    g_string_append_printf(text, "{'name':'%s','application':'%s','command':['%zu'],'user':'%s'",
                           any_name(draw), application, below(draw, 3),
                           one_in(draw, 12) ? ONE_OF(draw, "nobody", "root") : INTRUDER);
    if (one_in(draw, 6))
        g_string_append_printf(text, ",'groups':['" INTRUDER "','%s']", PICK(draw, groups));
    else if (!one_in(draw, 8)) g_string_append(text, ",'groups':['" INTRUDER "']");
    if (one_in(draw, 6))
        g_string_append_printf(text, ",'placement':{'same_node_as':'%s'}", any_name(draw));
    else if (one_in(draw, 8))
        g_string_append(text, ",'placement':{'apart_from':['ledger','group:pay']}");
    if (one_in(draw, 8)) g_string_append_printf(text, ",'secrets':{%s}", PICK(draw, secrets));
    if (one_in(draw, 6)) g_string_append(text, ",'update':{'start_first':true}");
    if (is_service)
        g_string_append_printf(text, ",'count':%s",
                               ONE_OF(draw, "0", "0", "1", "2", "'per_node'", "'on_demand'"));
    else if (one_in(draw, 8))
        g_string_append(text, ",'restart':'temporary','schedule':{'every_ms':2000}");
    else if (one_in(draw, 16))
        g_string_append(text, ONE_OF(draw, ",'initial_state':'stopped'",
                                     ",'initial_state':'completed','restart':'transient'"));
    g_string_append_c(text, '}');
}

static const char *any_supervisor(const struct draw *draw)
{
    return one_in(draw, 2) ? PICK(draw, supervisors) : INTRUDER;
}

/* NULL if the API would reject the text. */
static Brood__Command *manifest_if_valid(GString *text)
{
    cJSON *json = cJSON_Parse(g_strdelimit(text->str, "'", '"'));
    struct manifest manifest;
    bool is_valid = manifest_from_json(json, &manifest, &(struct fault){0});
    if (is_valid) manifest_clear(&manifest);
    cJSON_Delete(json);
    return is_valid ? apply_manifest("%s", text->str) : NULL;
}

static Brood__Command *random_manifest(const struct draw *draw)
{
    const char *application = any_supervisor(draw);
    g_autoptr(GString) text = g_string_new("{");
    if (one_in(draw, 2)) {
        g_string_append_printf(text, "'application':'%s',", application);
        if (one_in(draw, 3)) g_string_append(text, "'strategy':'one_for_all',");
    }
    if (one_in(draw, 4)) g_string_append(text, "'prune':true,");
    if (!one_in(draw, 4)) g_string_append(text, "'adopt':true,");
    if (one_in(draw, 2))
        g_string_append_printf(text, "'update':{'stable_ms':1000,'on_failure':'%s'},",
                               ONE_OF(draw, "rollback", "rollback", "pause"));
    g_string_append(text, "'allow_empty':true,'children':[");
    if (!one_in(draw, 8)) append_entry(draw, text, application, one_in(draw, 2));
    g_string_append(text, "]}");
    return manifest_if_valid(text);
}

static Brood__Command *random_put_child(const struct draw *draw)
{
    g_autoptr(GString) text = g_string_new("{'children':[");
    append_entry(draw, text, any_supervisor(draw), false);
    g_string_append(text, "]}");
    message_autofree Brood__Command *manifest = manifest_if_valid(text);
    if (manifest == NULL) return NULL;
    Brood__Command *command = put_child("", "");
    message_free(command->put_child->spec);
    command->put_child->spec = message_copy(&manifest->apply_manifest->children[0]->base);
    MESSAGE_SET(command->put_child, adopt, true);
    if (one_in(draw, 3)) command->put_child->like = g_strdup(any_name(draw));
    return command;
}

/* ------------------------------------------------------------------ requests */

static Brood__Command *random_child_request(const struct draw *draw)
{
    const char *name = any_name(draw);
    int kind = any_value(draw, &brood__child_request__kind__descriptor);
    Brood__Command *command = child_request(name, (Brood__ChildRequest__Kind)kind, NULL);
    if (kind == BROOD__CHILD_REQUEST__KIND__MOVE && one_in(draw, 2)) {
        command->child_request->node = g_strdup(ONE_OF(draw, "n1", "n2"));
        MESSAGE_SET(command->child_request, rebind, one_in(draw, 2));
    }
    return command;
}

static Brood__ChildSpec *random_secrets(const struct draw *draw, const char *name)
{
    g_autofree char *text = g_strdup_printf("{'secrets':{%s}}", PICK(draw, secrets));
    Brood__ChildSpec *spec = message_of(&brood__child_spec__descriptor, text);
    spec->name = g_strdup(name);
    return spec;
}

static Brood__Command *random_put_secrets(const struct draw *draw)
{
    const char *name = one_in(draw, 2) ? any_supervisor(draw) : any_name(draw);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_SECRETS;
    command->put_secrets = message_new(&brood__put_secrets__descriptor);
    command->put_secrets->name = g_strdup(name);
    command->put_secrets->spec = random_secrets(draw, name);
    return command;
}

static void collect_service(const struct workload *service, void *names)
{
    g_ptr_array_add(names, (char *)service->name);
}

static Brood__Command *random_service_request(const struct draw *draw)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new();
    EACH_SERVICE (service, draw->state, NULL)
        collect_service(service, names);
    const char *name = one_in(draw, 3) ? any_name(draw) : names->pdata[below(draw, names->len)];
    Brood__Command *command = service_request("{'name':'%s','kind':'start'}", name);
    Brood__WorkloadRequest *request = command->workload_request;
    request->kind =
        (Brood__WorkloadRequest__Kind)any_value(draw, &brood__workload_request__kind__descriptor);
    if (one_in(draw, 4)) request->kind = BROOD__WORKLOAD_REQUEST__KIND__SCALE;
    if (request->kind == BROOD__WORKLOAD_REQUEST__KIND__REMOVE)
        MESSAGE_SET(request, purge, one_in(draw, 2));
    if (request->kind == BROOD__WORKLOAD_REQUEST__KIND__SIGNAL)
        request->signal = g_strdup("SIGHUP");
    if (request->kind == BROOD__WORKLOAD_REQUEST__KIND__SCALE)
        MESSAGE_SET(request, count, (uint32_t)below(draw, 3));
    if (request->kind == BROOD__WORKLOAD_REQUEST__KIND__SECRETS)
        request->spec = random_secrets(draw, name);
    return command;
}

static void collect_rollout(const struct rollout *rollout, void *numbers)
{
    g_array_append_val(numbers, rollout->head->create_index);
}

static Brood__Command *random_rollback(const struct draw *draw)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new();
    EACH_SERVICE (service, draw->state, NULL)
        collect_service(service, names);
    const char *name = one_in(draw, 3) ? any_name(draw) : names->pdata[below(draw, names->len)];
    const char *subject = one_in(draw, 4) ? PICK(draw, supervisors) : name;
    Brood__Command *command = rollback_request(subject, one_in(draw, 2) ? below(draw, 6) : 0);
    if (one_in(draw, 4)) MESSAGE_APPEND(command->rollout_request, only, g_strdup(name));
    return command;
}

static Brood__Command *random_rollout_request(const struct draw *draw)
{
    if (one_in(draw, 3)) return random_rollback(draw);
    g_autoptr(GArray) numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    EACH_ROLLOUT (rollout, draw->state, UINT64_MAX)
        collect_rollout(rollout, numbers);
    size_t position = below(draw, numbers->len);
    int kind = any_value(draw, &brood__rollout_request__kind__descriptor);
    return rollout_request(g_array_index(numbers, uint64_t, position),
                           (Brood__RolloutRequest__Kind)kind);
}

/* ------------------------------------------------------------------ other kinds */

static Brood__Command *random_put_supervisor(const struct draw *draw)
{
    Brood__Command *command = put_supervisor(PICK(draw, supervisors), -1);
    MESSAGE_SET(command->put_supervisor->spec, strategy,
                BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ALL);
    return command;
}

static Brood__Command *random_request_for_set(const struct draw *draw)
{
    static const char *const verbs[] = {"remove", "remove", "start", "stop", "restart", "reload"};
    g_autofree char *json = g_strdup_printf("{'kind':'%s'}", PICK(draw, verbs));
    Brood__Command *command = workload_request(json);
    Brood__WorkloadRequest *request = command->workload_request;
    for (size_t i = below(draw, 3); i > 0; i--)
        MESSAGE_APPEND(request, names, g_strdup(any_name(draw)));
    if (request->n_names == 0 || one_in(draw, 4))
        MESSAGE_APPEND(request, applications, g_strdup(PICK(draw, supervisors)));
    return command;
}

static Brood__Command *random_delete_supervisor(const struct draw *draw)
{
    return delete_supervisor(PICK(draw, supervisors));
}

static Brood__Command *random_put_member(const struct draw *draw)
{
    const char *group = PICK(draw, groups), *name = any_name(draw);
    return put_member(group, name, one_in(draw, 4));
}

static Brood__Command *random_put_name(const struct draw *draw)
{
    return put_name(any_name(draw), "10.6.6.6", 3000);
}

static Brood__Command *random_delete_name(const struct draw *draw)
{
    return delete_name(any_name(draw));
}

static void find_on_demand(const struct workload *service, void *name)
{
    if (service->wanted->count == COUNT_ON_DEMAND) *(const char **)name = service->name;
}

static Brood__Command *random_key_request(const struct draw *draw)
{
    const char *service = any_name(draw);
    if (!one_in(draw, 4))
        EACH_SERVICE (each, draw->state, NULL)
            find_on_demand(each, &service);
    Brood__Command *command = key_request("key", one_in(draw, 4));
    g_free(command->key_request->service);
    command->key_request->service = g_strdup(service);
    return command;
}

static Brood__Command *random_inbox_request(const struct draw *draw)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_INBOX_REQUEST;
    command->inbox_request = message_new(&brood__inbox_request__descriptor);
    command->inbox_request->name = g_strdup(any_name(draw));
    if (one_in(draw, 2)) command->inbox_request->kind = BROOD__INBOX_REQUEST__KIND__DROP;
    return command;
}

static Brood__Command *random_replace_files(const struct draw *draw)
{
    const char *service = NULL;
    EACH_SERVICE (each, draw->state, NULL)
        if (one_in(draw, 2)) find_on_demand(each, &service);
    g_autofree char *name = service != NULL ? key_name(service, "key") : g_strdup(any_name(draw));
    return replace_files(draw->state, name, state_index(draw->state));
}

static Brood__Command *random_restore(const struct draw *draw)
{
    const char *service = NULL;
    EACH_SERVICE (each, draw->state, NULL)
        if (one_in(draw, 2)) find_on_demand(each, &service);
    return restore_versions(service ?: any_name(draw), "{'undo':1}");
}

static Brood__Command *random_put_blob(const struct draw *draw)
{
    g_autofree char *sum = g_strnfill(64, one_in(draw, 2) ? 'a' : 'b');
    return put_blob(sum, state_index(draw->state));
}

static Brood__Command *random_create_token(const struct draw *draw)
{
    if (one_in(draw, 8)) return create_token("{'name':'n1','kind':'join'}");
    if (one_in(draw, 8))
        return create_token(ONE_OF(draw,
                                   "{'name':'helper','rules':[{'right':'metrics','scope':'all'}]}",
                                   "{'name':'helper','rules':[{'right':'backup','scope':'all'}]}"));
    const char *name = ONE_OF(draw, "bank", "helper");
    const char *scope =
        ONE_OF(draw, "application:shop", "prefix:shop", "group:shop", "application:bank", "all");
    const char *user = one_in(draw, 4) ? "root" : INTRUDER;
    g_autofree char *text =
        g_strdup_printf("{'name':'%s','rules':[{'right':'deploy','scope':'%s','users':['%s']}]}",
                        name, scope, user);
    return create_token(text);
}

static Brood__Command *random_revoke_token(const struct draw *draw)
{
    const char *id = TOKEN_NODE_PREFIX "n1";
    size_t count = 1;
    for (const struct token_record *record = state_token_after(draw->state, NULL); record != NULL;
         record = state_token_after(draw->state, record->token->id))
        if (strcmp(record->token->id, draw->token) != 0 && one_in(draw, ++count))
            id = record->token->id;
    return revoke_token(id);
}

#define KIND(name) BROOD__COMMAND__KIND_##name
static const struct {
    Brood__Command__KindCase kind;
    size_t weight;
    Brood__Command *(*make)(const struct draw *draw); /* NULL if the result was not valid */
} generators[] = {
    {KIND(APPLY_MANIFEST), 12, random_manifest},
    {KIND(PUT_CHILD), 5, random_put_child},
    {KIND(CHILD_REQUEST), 2, random_child_request},
    {KIND(WORKLOAD_REQUEST), 8, random_service_request},
    {KIND(KEY_REQUEST), 2, random_key_request},
    {KIND(INBOX_REQUEST), 1, random_inbox_request},
    {KIND(REPLACE_FILES), 2, random_replace_files},
    {KIND(RESTORE_VERSIONS), 1, random_restore},
    {KIND(ROLLOUT_REQUEST), 6, random_rollout_request},
    {KIND(PUT_SUPERVISOR), 1, random_put_supervisor},
    {KIND(DELETE_SUPERVISOR), 1, random_delete_supervisor},
    {KIND(WORKLOAD_REQUEST), 3, random_request_for_set},
    {KIND(PUT_SECRETS), 2, random_put_secrets},
    {KIND(PUT_MEMBER), 2, random_put_member},
    {KIND(PUT_NAME), 2, random_put_name},
    {KIND(DELETE_NAME), 2, random_delete_name},
    {KIND(PUT_BLOB), 1, random_put_blob},
    {KIND(CREATE_TOKEN), 1, random_create_token},
    {KIND(REVOKE_TOKEN), 1, random_revoke_token},
};

bool tenant_proposes(Brood__Command__KindCase kind)
{
    for (size_t i = 0; i < G_N_ELEMENTS(generators); i++)
        if (generators[i].kind == kind) return true;
    return false;
}

Brood__Command *random_tenant_command(const struct draw *draw)
{
    size_t total = 0;
    for (size_t i = 0; i < G_N_ELEMENTS(generators); i++)
        total += generators[i].weight;
    Brood__Command *command = NULL;
    while (command == NULL) {
        size_t i = 0;
        for (size_t rest = below(draw, total); rest >= generators[i].weight; i++)
            rest -= generators[i].weight;
        command = generators[i].make(draw);
    }
    return command;
}
