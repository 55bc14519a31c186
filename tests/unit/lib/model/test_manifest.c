/* test_manifest.c — many children in one document. */
#include "lib/model/file_name.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"
#include "tests/unit/lib/model/model_test.h"

static bool read_manifest(const char *quoted, struct manifest *manifest, struct fault *fault)
{
    g_autofree char *text = json_of(quoted);
    *fault = (struct fault){.code = FAULT_NONE};
    cJSON *tree = json_parse(text, strlen(text), fault);
    ck_assert_msg(tree != NULL, "%s: %s", text, fault->detail);
    bool ok = manifest_from_json(tree, manifest, fault);
    cJSON_Delete(tree);
    return ok;
}

static struct manifest good_manifest(const char *quoted)
{
    struct manifest manifest;
    struct fault fault;
    ck_assert_msg(read_manifest(quoted, &manifest, &fault), "%s: %s", fault.field, fault.detail);
    return manifest;
}

START_TEST(an_entry_with_a_count_is_the_template_of_a_service)
{
    struct manifest manifest =
        good_manifest("{'application':'shop','strategy':'rest_for_one','max_children':9,"
                      "'max_restarts':3,'max_seconds':10,'on_limit':'stop_all','prune':true,"
                      "'children':[{'name':'web','command':['a'],'umask':'0022','count':3},"
                      "{'name':'db','command':['b'],'application':'shop'},"
                      "{'name':'off','command':['b'],'count':0},"
                      "{'name':'one','command':['b'],'count':1}]}");
    static const char *const names[] = {"web", "db", "off", "one"};
    ck_assert_str_eq(manifest.parts[0]->application, "shop");
    ck_assert_str_eq(manifest.parts[0]->supervisor_spec->name, "shop");
    ck_assert_uint_eq(manifest.parts[0]->supervisor_spec->max_children, 9);
    ck_assert_uint_eq(manifest.parts[0]->supervisor_spec->max_restarts, 3);
    ck_assert_uint_eq(manifest.parts[0]->supervisor_spec->max_seconds, 10);
    ck_assert_int_eq(manifest.parts[0]->supervisor_spec->strategy,
                     BROOD__APPLICATION_SETTINGS__STRATEGY__REST_FOR_ONE);
    ck_assert_int_eq(manifest.parts[0]->supervisor_spec->on_limit,
                     BROOD__APPLICATION_SETTINGS__ON_LIMIT__STOP_ALL);
    ck_assert(manifest.parts[0]->prune);
    ck_assert_uint_eq(manifest.count, G_N_ELEMENTS(names));
    for (size_t i = 0; i < manifest.count; i++) {
        ck_assert_str_eq(manifest.children[i]->name, names[i]);
        ck_assert_pstr_eq(manifest.children[i]->service, i != 1 ? names[i] : NULL);
        ck_assert_str_eq(manifest.children[i]->application, "shop");
        ck_assert_ptr_eq(manifest.children[i]->umask, brood__child_spec__umask__default_value);
    }
    manifest_clear(&manifest);
    ck_assert_uint_eq(manifest.count, 0);
}
END_TEST

START_TEST(only_keys_without_a_state_directory_are_saved_by_default)
{
    struct manifest manifest =
        good_manifest("{'children':[{'name':'a','command':['a'],'count':'on_demand'},"
                      "{'name':'b','command':['a'],'count':'on_demand','files':'disposable'},"
                      "{'name':'c','command':['a'],'count':'on_demand',"
                      "'directories':[{'type':'state','path':'${BROOD_NAME}'}]},"
                      "{'name':'d','command':['a'],'count':2}]}");
    static const Brood__ChildSpec__Files expected[] = {FILES(SAVED), FILES(DISPOSABLE),
                                                       FILES(LOCAL), FILES(DISPOSABLE)};
    for (size_t i = 0; i < G_N_ELEMENTS(expected); i++)
        ck_assert_int_eq(spec_files(manifest.children[i]), expected[i]);
    manifest_clear(&manifest);
}
END_TEST

START_TEST(without_a_supervisor_each_child_keeps_its_own)
{
    struct manifest manifest = good_manifest("{'application':null,'prune':false,'children':["
                                             "{'name':'a','command':['a'],'application':'x'},"
                                             "{'name':'b','command':['a']}]}");
    ck_assert_ptr_null(manifest.parts[0]->application);
    ck_assert_ptr_null(manifest.parts[0]->supervisor_spec);
    ck_assert(!manifest.parts[0]->prune);
    ck_assert_str_eq(manifest.children[0]->application, "x");
    ck_assert_str_eq(manifest.children[1]->application, "default");
    manifest_clear(&manifest);
    manifest =
        good_manifest("{'application':'shop','prune':true,'allow_empty':true,'children':[]}");
    ck_assert_uint_eq(manifest.count, 0);
    manifest_clear(&manifest);
    manifest_clear(&manifest); /* twice is no harm */
}
END_TEST

static const struct refusal refusals[] = {
    {"[]", "", "a manifest must be an object, not an array"},
    {"{}", "/children", "'children' is required"},
    {"{'children':[{'name':'a','command':['a'],'files':'saved',"
     "'directories':[{'type':'state','path':'a'}]}]}",
     "/children/0/files", "files: local"},
    {"{'children':[{'name':'a','command':['a'],'saves':{'keep_ms':2}}]}", "/children/0/saves",
     "requires 'files: saved'"},
    {"{'children':[{'name':'a','command':['a'],'count':'on_demand',"
     "'saves':{'durable_responses':true}}]}",
     "/children/0/saves/durable_responses", "set 'expose'"},
    {"{'children':[{'name':'a','command':['a'],'files':'saved','update':{'start_first':true}}]}",
     "/children/0/update/start_first", "only one writer"},
    {"{'children':[{'name':'a','command':['a'],'update':{'max_failures':0}}]}",
     "/children/0/update/max_failures", "between"},
    {"{'manifests':[]}", "/manifests", "an array of 1 to"},
    {"{'manifests':[{'children':[]},{'prune':1}]}", "/manifests/1/prune", "true or false"},
    {"{'manifests':[{'children':[{'name':'a','command':['a']}]},"
     "{'children':[{'name':'a','command':['a']}]}]}",
     "/manifests/1/children/0/name", "/manifests/0/children/0"},
    {"{'manifests':[{'application':'a','max_children':1,'children':[]},"
     "{'application':'a','max_children':2,'children':[]}]}",
     "/manifests/1/application", "different settings"},
    {"{'children':null}", "/children", "'children' is required"},
    {"{'children':{}}", "/children", "must be an array, not an object"},
    {"{'childern':[]}", "/childern", "unknown field"},
    {"{'canaries':{},'children':[]}", "/canaries", "unknown field 'canaries' in the manifest"},
    {"{'application':7,'children':[]}", "/application", "must be a string"},
    {"{'application':'A','children':[]}", "/application", "invalid name 'A'"},
    {"{'strategy':'one_for_one','children':[]}", "/application", "'application' is required"},
    {"{'application':'a','strategy':'any_for_one','children':[]}", "/strategy",
     "allowed: one_for_one, one_for_all, rest_for_one"},
    {"{'application':'a','on_limit':'restart','children':[]}", "/on_limit",
     "allowed: stop_child, stop_all"},
    {"{'application':'a','max_seconds':5,'children':[]}", "/max_seconds", "max_restarts"},
    {"{'application':'a','max_restarts':9999,'children':[]}", "/max_restarts", "between"},
    {"{'max_restarts':3,'children':[]}", "/application", "'application' is required"},
    {"{'application':'a','max_children':-1,'children':[]}", "/max_children", "an integer"},
    {"{'application':'a','max_children':4000000000,'children':[]}", "/max_children", "between"},
    {"{'prune':1,'children':[]}", "/prune", "true or false"},
    {"{'prune':true,'children':[]}", "/prune", "requires 'application'"},
    {"{'application':'default','prune':true,'children':[]}", "/prune", "requires 'application'"},
    {"{'updte':{},'children':[]}", "/updte", "unknown field"},
    {"{'update':{'deadline_ms':-5},'children':[]}", "/update/deadline_ms", "between 1 and"},
    {"{'children':[{'name':'a','command':['a'],'after':['b']}]}", "/children/0/after",
     "an object such as"},
    {"{'children':[{'name':'a','command':['a'],'after':{'b':'ready'}}]}", "/children/0/after/b",
     "child 'b' not found"},
    {"{'children':[{'name':'a','command':['a'],'after':{'b':'ready'}},"
     "{'name':'b','command':['a'],'after':{'a':'ready'}}]}",
     "/children/1/after/a", "itself"},
    {"{'children':[{'name':'a','command':['a'],'after':{'b':'completed'}},"
     "{'name':'b','command':['a']}]}",
     "/children/0/after/b", "is not a job"},
    {"{'children':[{'name':'a','command':['a'],'ports':{'p':80},'update':{'start_first':true}}]}",
     "/children/0/update/start_first", "fixed port"},
    {"{'children':[{'name':'a','command':['a'],'service':'b'}]}", "/children/0/service",
     "is read-only"},
    {"{'children':[{'name':'a','command':['a'],'count':'per_node','restart':'transient'}]}",
     "/children/0/restart", "must be permanent"},
    {"{'children':[{'name':'a','command':['a'],'count':'on_demand','retain_ms':1}]}",
     "/children/0/retain_ms", "on_demand.expire_ms"},
    {"{'update':{'canary':1,'on_failure':'continue'},'children':[]}", "/update/canary",
     "'on_failure: continue' cannot be used together"},
    {"{'children':[7]}", "/children/0", "must be an object"},
    {"{'children':[{'name':'a','command':['x']},{'name':'b','command':['x'],"
     "'backoff':{'max_ms':-1}}]}",
     "/children/1/backoff/max_ms", "-1"},
    {"{'children':[{'name':'a','comand':['x']}]}", "/children/0/comand", "did you mean 'command'?"},
    {"{'children':[{'name':'a','command':['x'],'cuont':2}]}", "/children/0/cuont",
     "did you mean 'count'?"},
    {"{'children':[{'name':'a','command':['x'],'count':1.5}]}", "/children/0/count",
     "an integer between 0 and 1000"},
    {"{'children':[{'name':'a','command':['x'],'count':-1}]}", "/children/0/count", "between"},
    {"{'children':[{'name':'a','command':['x'],'count':1001}]}", "/children/0/count", "between"},
    {"{'children':[{'name':'a','command':['x'],'count':'2'}]}", "/children/0/count", "between"},
    {"{'children':[{'name':'a','command':['x']},{'name':'a','command':['x']}]}", "/children/1/name",
     "'a' is already used by /children/0"},
    {"{'children':[{'name':'a-1','command':['x']},{'name':'a','command':['x'],'count':2}]}",
     "/children/1/name", "'a-1' is already used by /children/0"},
    {"{'application':'s','children':[{'name':'a','command':['x'],'application':'t'}]}",
     "/children/0/application", "the manifest is for the application 's'"},
    {"{'children':[{'name':'abcdefghijklmnopqrstuvwxyz0123456789abcdefghijklmnopqrstuvwxyz',"
     "'command':['x'],'count':11}]}",
     "/children/0/name", "exceeds the limit of 63 characters"},
    {"{'children':[{'name':'a','command':['x'],'count':600},"
     "{'name':'b','command':['x'],'count':600}]}",
     "/children", "1000 children"},
};

static void expect_harmless_file_name(const char *name)
{
    struct file_name file = file_name_of(name);
    ck_assert_uint_eq(strspn(file.text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-"),
                      strlen(file.text));
    g_autofree char *again = child_name_of_file(file.text);
    ck_assert_pstr_eq(again, name);
}

START_TEST(a_file_name_is_harmless_and_identifies_its_child)
{
    struct file_name replica = file_name_of("web-1"), worker = file_name_of("room/a@b.c");
    ck_assert_str_eq(replica.text, "web-1");
    ck_assert_str_eq(worker.text, "room-KEY-a_40b.c");
    static const char *const parts[] = {"a", "K", "_", "/", "@", ".", "-KEY-", "_40", " ", "ä"};
    g_autofree char *longest = g_strnfill(LIMIT_ON_DEMAND_NAME_SIZE, 's');
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    for (int i = 0; i < 5000; i++) {
        g_autoptr(GString) key = g_string_new(NULL);
        for (size_t size = 1 + (size_t)i % LIMIT_KEY_BYTES; key->len < size;)
            g_string_append(key, parts[g_rand_int_range(random, 0, G_N_ELEMENTS(parts))]);
        g_autofree char *name = key_name(i % 3 == 0 ? longest : "room", key->str);
        if (child_name_is_valid(name)) expect_harmless_file_name(name);
    }
    static const char *const others[] = {"room-KEY", "room-KEY-",   "room-KEY-_61", "room-KEY_YQ",
                                         "-KEY-a",   "room-KEY-..", "room-KEY-_00", ".given"};
    for (size_t i = 0; i < G_N_ELEMENTS(others); i++)
        ck_assert_msg(child_name_of_file(others[i]) == NULL, "%s", others[i]);
}
END_TEST

START_TEST(no_key_names_the_files_of_a_deleted_key)
{
    static const char *const pairs[][2] = {
        {"room@25/a", "room-KEY-a@25"}, {"room/a@25", "room-KEY-a_4025"}, {"db@25", "db@25"}};
    for (size_t i = 0; i < G_N_ELEMENTS(pairs); i++) {
        g_autofree char *entry = files_name_to_entry(pairs[i][0]);
        g_autofree char *name = files_name_of_entry(pairs[i][1]);
        ck_assert_pstr_eq(name, pairs[i][0]);
        ck_assert_str_eq(entry, pairs[i][1]);
    }
}
END_TEST

START_TEST(bad_manifests_are_refused)
{
    for (size_t i = 0; i < G_N_ELEMENTS(refusals); i++) {
        struct manifest manifest;
        struct fault fault;
        ck_assert_msg(!read_manifest(refusals[i].text, &manifest, &fault), "accepted: %s",
                      refusals[i].text);
        expect_fault(&fault, &refusals[i]);
    }
}
END_TEST

START_TEST(replica_names_are_valid_and_distinct)
{
    g_autofree char *node = g_strnfill(LIMIT_NAME_SIZE, 'n'), *other = g_strdup(node);
    other[LIMIT_NAME_SIZE - 1] = 'm';
    g_autofree char *first = replica_name_on_node("web", node);
    g_autofree char *second = replica_name_on_node("web", other), *tenth = replica_name("web", 10);
    ck_assert(name_is_valid(first) && name_is_valid(second));
    ck_assert_str_ne(first, second);
    ck_assert_int_eq(replica_index("web", tenth), 10);
    static const char *const others[] = {"web", "web-", "web-01", "web-1x", "web1", "api-1"};
    for (size_t i = 0; i < G_N_ELEMENTS(others); i++)
        ck_assert_int_eq(replica_index("web", others[i]), -1);
}
END_TEST

START_TEST(a_full_manifest_is_read)
{
    struct manifest manifest =
        good_manifest("{'children':[{'name':'a','command':['x'],'count':1000}]}");
    ck_assert_uint_eq(manifest.rule_count, 1);
    ck_assert_int_eq(manifest.rules[0]->count, LIMIT_MANIFEST_CHILDREN);
    manifest_clear(&manifest);
}
END_TEST

START_TEST(the_entries_of_all_manifests_have_one_limit)
{
    g_autoptr(GString) text = g_string_new("{'manifests':[{'children':[");
    for (int i = 0; i <= LIMIT_RELEASE_ENTRIES; i++) {
        if (i > 0) g_string_append(text, i % 500 == 0 ? "]},{'children':[" : ",");
        g_string_append_printf(text, "{'name':'a%d','command':['x']}", i);
    }
    g_string_append(text, "]}]}");
    cJSON *json = cJSON_Parse(g_strdelimit(text->str, "'", '"'));
    struct manifest manifest;
    struct fault fault;
    ck_assert(!manifest_from_json(json, &manifest, &fault));
    ck_assert_int_eq(fault.code, FAULT_LIMIT);
    cJSON_Delete(json);
}
END_TEST

Suite *manifest_suite(void)
{
    Suite *suite = suite_create("manifest");
    TCase *cases = tcase_create("manifest");
    tcase_add_test(cases, an_entry_with_a_count_is_the_template_of_a_service);
    tcase_add_test(cases, only_keys_without_a_state_directory_are_saved_by_default);
    tcase_add_test(cases, without_a_supervisor_each_child_keeps_its_own);
    tcase_add_test(cases, the_entries_of_all_manifests_have_one_limit);
    tcase_add_test(cases, a_file_name_is_harmless_and_identifies_its_child);
    tcase_add_test(cases, no_key_names_the_files_of_a_deleted_key);
    tcase_add_test(cases, bad_manifests_are_refused);
    tcase_add_test(cases, replica_names_are_valid_and_distinct);
    tcase_add_test(cases, a_full_manifest_is_read);
    suite_add_tcase(suite, cases);
    return suite;
}
