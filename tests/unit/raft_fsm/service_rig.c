#include "tests/unit/raft_fsm/service_rig.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/views/application_views.h"

static void collect_name(const struct child_record *child, void *names)
{
    g_ptr_array_add(names, g_strdup(child->name));
}

void settle(void)
{
    for (int round = 0; round < 20 && g_str_has_prefix(picture(), "running"); round++) {
        g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
        EACH_CHILD (child, walk_children(state, NULL))
            collect_name(child, names);
        for (guint i = 0; i < names->len; i++)
            if (state_child(state, names->pdata[i]) != NULL) bring_up(names->pdata[i]);
        DO(rollout_timeout(current, state_index(state), 0));
    }
}

void deploy(Brood__Command *command)
{
    DO(command);
    settle();
    const Brood__Rollout *head = state_rollout(state, current)->head;
    ck_assert_msg(head->state == ROLLOUT(SUCCEEDED) && !head->automatic, "%s", picture());
}

Brood__Command *web_with(int number, const char *fields)
{
    return apply_manifest("{'application':'shop','update':{},'children':"
                          "[{'name':'web','command':['%d'],%s}]}",
                          number, fields);
}

static char *describe_key(const struct child_record *child)
{
    if (!spec_uses_secret(child->spec, "KEY")) return g_strdup("");
    const char *workload = child_workload_name(child);
    struct secret_scope scope = secret_scope_of(child->spec->application, workload);
    const Brood__SecretRecord *key =
        state_secret_for(state, scope, "KEY", child_secrets_rollout(state, child));
    ck_assert_ptr_nonnull(key);
    bool is_old = child->node != NULL && child_has_old_secrets(state, child);
    return is_old ? g_strdup("(old)") : secret_text(key->value);
}

static void describe_child(const struct child_record *child, void *text)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    if (child->removing) return;
    g_autofree char *value = describe_key(child);
    g_string_append_printf(text, " %s=%s%s", child->name, spec->command[0], value);
}

void expect_children(const char *expected)
{
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_CHILD (child, walk_children(state, NULL))
        describe_child(child, text);
    ck_assert_str_eq(text->str + MIN(text->len, 1), expected);
}

bool is_mixed(void)
{
    message_autofree Brood__Service *shown = workload_describe(state, state_workload(state, "web"));
    return shown->mixed;
}

char *token_with(const char *rules)
{
    g_autofree char *text = g_strdup_printf("{'name':'ci','rules':[%s]}", rules);
    struct apply_result result = apply(state, create_token(text));
    char *id = g_strdup(result.token->token->id);
    apply_result_clear(&result);
    return id;
}
