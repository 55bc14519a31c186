#include "tests/unit/raft_fsm/service_rig.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "raft_fsm/store/history.h"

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
        DO(deployment_timeout(current, state_revision(state), 0));
    }
}

void deploy(Brood__Command *command)
{
    DO(command);
    settle();
    ck_assert_msg(g_str_has_prefix(picture(), "succeeded"), "%s", picture());
}

Brood__Command *web_with(int number, const char *fields)
{
    return apply_manifest("{'supervisor':'shop','update':{},'children':"
                          "[{'name':'web','command':['%d'],%s}]}",
                          number, fields);
}

static void describe_child(const struct child_record *child, void *text)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    const Brood__Secret *key = secrets_find(spec, "KEY");
    g_autofree char *value = key != NULL ? secret_text(key) : NULL;
    if (!child->removing)
        g_string_append_printf(text, " %s=%s%s", child->name, spec->command[0],
                               value != NULL ? value : "");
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
    message_autofree Brood__Service *shown = service_describe(state, state_service(state, "web"));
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
