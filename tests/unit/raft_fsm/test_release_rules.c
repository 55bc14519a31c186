/* The rules for releases, as a table. Each row holds for a single child and for a service. */
#include "lib/base/message.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/views/release_views.h"
#include "tests/unit/raft_fsm/service_rig.h"

/* The application "shop" has the workloads "a" and "b", in which release 1 runs the program 1. The
 * words of a script:
 *     N, jN     begin to apply the program N; the second with a job that runs before it
 *     a, b      the workload's child passes          !a, !b    it crashes
 *     .         everything passes                    abort     abort the current rollout
 *     back      roll back the application            toN       the same to the release N
 *     undo      roll back the last apply by its id   only      roll back only "a"
 *     rm        remove "b"                           ?WORD     the request is refused */
static const struct row {
    const char *script;
    const char *history; /* NUMBER:STATUS, and >TARGET for a rollback */
    const char *running; /* for each workload, the programs that it wants and that its child has */
} rows[] = {
    {"2 .", "2:succeeded", "22 22"},
    {"2", "2:in_progress", "22 21"},
    {"2 abort", "2:aborted", "22 21"},
    {"2 abort 2 .", "2:aborted 3:succeeded", "22 22"},
    {"2 abort back .", "2:aborted 3:succeeded>1", "11 11"},
    {"2 !a", "2:failed 3:in_progress>1", "11 11"},
    {"2 a !b .", "2:failed 3:succeeded>1", "11 11"},
    {"2 !a . ?back", "2:failed 3:succeeded>1", "11 11"},
    {"2 . 3 !a . to1 .", "2:rolled_back 3:failed 4:rolled_back>2 5:succeeded>1", "11 11"},
    {"2 !a . 3 !a .", "2:failed 3:succeeded>1 4:failed 5:succeeded>3", "11 11"},
    {"2 !a . to2 .", "2:failed 3:rolled_back>1 4:succeeded>2", "22 22"},
    /* A failed rollback starts no other, and the next request repeats it. */
    {"2 a !b !b", "2:failed 3:failed>1", "12 11"},
    {"2 a !b !b back .", "2:failed 3:failed>1 4:succeeded>1", "11 11"},
    {"2 a !b !b undo .", "2:failed 3:failed>1 4:succeeded>1", "11 11"},
    /* A release that has not finished is never returned to. */
    {"2 a 3 !b .", "2:aborted 3:failed 4:succeeded>1", "11 11"},
    {"2 a back .", "2:aborted 3:succeeded>1", "11 11"},
    {"2 a back back undo . undo", "2:aborted 3:succeeded>1", "11 11"},
    {"2 a back 3 !b .", "2:aborted 3:aborted>1 4:failed 5:succeeded>3", "11 11"},
    {"2 . back .", "2:rolled_back 3:succeeded>1", "11 11"},
    {"2 . undo . undo", "2:rolled_back 3:succeeded>1", "11 11"},
    {"2 . only .", "2:succeeded 3:succeeded>1", "11 22"},
    {"2 . only . back .", "2:rolled_back 3:rolled_back>1 4:succeeded>1", "11 11"},
    {"?back", "", "11 11"},
    {"rm .", "2:succeeded", "11 --"},
    {"rm . back .", "2:rolled_back 3:succeeded>1", "11 11"},
    {"j2 back .", "2:aborted 3:succeeded>1", "11 11"},
};

static bool is_counted;
static uint64_t last_apply;

static const char *child_of(char workload)
{
    if (workload == 'a') return is_counted ? "a-0" : "a";
    return is_counted ? "b-0" : "b";
}

static Brood__Command *shop(char program, bool has_job)
{
    const char *count = is_counted ? "'count':1," : "";
    const char *after = has_job ? "'after':{'job':'completed'}," : "";
    return apply_manifest("{'application':'shop','update':{},'children':[%s"
                          "{'name':'a',%s%s'command':['%c']},{'name':'b',%s%s'command':['%c']}]}",
                          has_job ? "{'name':'job','restart':'temporary','command':['j']}," : "",
                          count, after, program, count, after, program);
}

static Brood__Command *command_of(const char *word)
{
    if (g_ascii_isdigit(word[0])) return shop(word[0], false);
    if (word[0] == 'j') return shop(word[1], true);
    if (strcmp(word, "abort") == 0) return rollout_request(current, REQUEST(ABORT));
    if (strcmp(word, "undo") == 0) return rollout_request(last_apply, REQUEST(ROLLBACK));
    if (strcmp(word, "rm") == 0) return service_request("{'name':'b','kind':'remove'}");
    Brood__Command *back = rollback_request("shop", word[0] == 't' ? (uint64_t)(word[2] - '0') : 0);
    if (strcmp(word, "only") == 0) MESSAGE_APPEND(back->rollout_request, only, g_strdup("a"));
    return back;
}

static void perform(const char *word)
{
    if (word[0] == '.') {
        settle();
    } else if (word[0] == '!') {
        bring_up(child_of(word[1]));
        crash(child_of(word[1]));
    } else if (word[0] == '?') {
        REFUSED(command_of(word + 1), CONFLICT);
    } else if (word[1] == '\0' && g_ascii_isalpha(word[0])) {
        pass(child_of(word[0]));
    } else {
        DO(command_of(word));
        if (g_ascii_isdigit(word[0]) || word[0] == 'j') last_apply = current;
    }
}

static char program_of(const struct spec *spec)
{
    message_autofree Brood__ChildSpec *message = spec != NULL ? spec_unpack(spec) : NULL;
    return message != NULL ? message->command[0][0] : '-';
}

/* One line for each entry, in the order of releases. For g_free. */
static char *describe_entries(void)
{
    GString *text = g_string_new(NULL);
    const struct application *shop = state_application(state, "shop");
    EACH_INDEXED (const struct release_entry, entry, shop->n_entries,
                  shop->entries[shop->n_entries + entry_index])
        g_string_append_printf(text, "%d %s %c\n", (int)entry->release, entry->name,
                               program_of(entry_spec(entry)));
    return g_string_free(text, FALSE);
}

static void expect_history(const char *expected)
{
    const struct application *application = state_application(state, "shop");
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_REPEATED (const struct release, release, application, releases) {
        message_autofree Brood__ApplicationRelease *shown =
            release_describe(state, application, release, NULL, 0);
        g_autofree char *id = g_strdup_printf("shop@%d", (int)shown->number);
        ck_assert_str_eq(shown->rollout, id);
        ck_assert_uint_eq(rollout_number(state, id), release->rollout);
        if (shown->number == 1) continue;
        g_string_append_printf(text, " %d:%s", (int)shown->number, shown->status);
        if (shown->has_returns_to) g_string_append_printf(text, ">%d", (int)shown->returns_to);
    }
    ck_assert_str_eq(text->str + MIN(text->len, 1), expected);
}

static void expect_running(const char *expected)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (char name[] = "a"; name[0] <= 'b'; name[0]++) {
        const struct workload *workload = state_workload(state, name);
        const struct child_record *child = state_child(state, child_of(name[0]));
        const struct spec *wanted = workload != NULL ? workload->wanted->spec : NULL;
        ck_assert(spec_equal(wanted, entry_spec(application_entry(state_application(state, "shop"),
                                                                  name, RELEASE_NOW))));
        g_string_append_printf(text, " %c%c", program_of(wanted),
                               program_of(child != NULL ? child->spec : NULL));
    }
    ck_assert_str_eq(text->str + 1, expected);
}

static void set_up_empty(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
}

START_TEST(each_situation_has_its_history_which_is_only_appended_to)
{
    const struct row *row = &rows[_i / 2];
    is_counted = _i % 2 == 1;
    deploy(shop('1', false));
    g_auto(GStrv) words = g_strsplit(row->script, " ", -1);
    for (char **word = words; *word != NULL; word++) {
        g_autofree char *before = describe_entries();
        perform(*word);
        g_autofree char *after = describe_entries();
        ck_assert_msg(g_str_has_prefix(after, before), "'%s' has rewritten the history", *word);
    }
    expect_history(row->history);
    expect_running(row->running);
}
END_TEST

START_TEST(two_failures_in_one_command_are_rolled_back_one_after_the_other)
{
    static const char *const names[] = {"a", "b"};
    uint64_t failed[2];
    Brood__Command *reports[2];
    for (int program = 1; program <= 2; program++) {
        for (size_t i = 0; i < 2; i++) {
            DO(apply_manifest("{'children':[{'name':'%s','command':['%d']}]}", names[i], program));
            failed[i] = current;
            if (program == 1) settle();
            else bring_up(names[i]);
        }
    }
    for (size_t i = 0; i < 2; i++)
        reports[i] = report(state, names[i], BROOD__CHILD_STATE__BACKOFF, false);
    MESSAGE_APPEND(reports[0]->report->report, children,
                   message_copy(&reports[1]->report->report->children[0]->base));
    message_free(reports[1]);
    DO(reports[0]);
    expect_children("a=1 b=2");
    ck_assert(state_rollout(state, failed[1])->is_deferred);
    DO(rollout_timeout(failed[1], 0, 0));
    expect_children("a=1 b=1");
    ck_assert_str_eq(state_rollout(state, failed[1])->head->superseded_by, "b@3");
}
END_TEST

Suite *suite_release_rules(void)
{
    Suite *suite = suite_create("release_rules");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, set_up_empty, tear_down);
    tcase_add_loop_test(tests, each_situation_has_its_history_which_is_only_appended_to, 0,
                        2 * G_N_ELEMENTS(rows));
    tcase_add_test(tests, two_failures_in_one_command_are_rolled_back_one_after_the_other);
    suite_add_tcase(suite, tests);
    return suite;
}
