/* fuzz_log.c — any bytes as an entry of the log: it is refused, or the state keeps its invariants
 * and can be saved. */
#include "raft_fsm/store/rollouts.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_state.h"

/* A small cluster: nodes, children that run, wait and are being removed. */
static void build(struct state *state)
{
    fuzz_apply(state,
               create_token(
                   "{'name':'a','rules':[{'right':'admin','scope':'prefix:w','users':['root']}]}"));
    fuzz_apply(state, create_token("{'name':'n1','kind':'join'}"));
    fuzz_run_child(state, "web", "n1");
    fuzz_run_child(state, "db", "n2");
    fuzz_apply(state, put_supervisor("shop", 4));
    fuzz_apply(state, put_child("waiting", "/bin/true"));
    fuzz_apply(state, child_request("db", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    fuzz_apply(state, fuzz_release("1"));
    fuzz_fill_inboxes(state, "n1");
}

static struct state *new_state(void)
{
    static GByteArray *saved; /* restoring is faster than building */
    if (saved == NULL) {
        struct state *state = state_new();
        build(state);
        saved = bytes_of(state);
        state_free(state);
    }
    struct state *state = snapshot_restore(saved->data, saved->len, NULL);
    g_assert(state != NULL);
    return state;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct state *state = new_state();
    uint64_t before = state_index(state);
    struct apply_result result;
    if (state_apply_entry(state, data, size, &result)) {
        g_assert(state_index(state) == before + 1);
        fuzz_check_state(state);
    } else {
        g_assert(state_index(state) == before);
    }
    apply_result_clear(&result);
    state_free(state);
    return 0;
}

static void add(GPtrArray *corpus, Brood__Command *command)
{
    size_t size = entry_size(command);
    uint8_t *entry = g_malloc(size);
    entry_pack(command, 77, corpus->len + 1, entry);
    g_ptr_array_add(corpus, g_bytes_new_take(entry, size));
    brood__command__free_unpacked(command, NULL);
}

static void add_inbox_operations(GPtrArray *corpus, const struct state *state)
{
    static const char *const kinds[] = {"begin", "finish", "refuse", "fail", "crash"};
    const struct inbox *inbox = state_child(state, "clerk")->inbox;
    for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++) {
        g_autofree char *operations =
            g_strdup_printf("{'kind':'%s','index':%" G_GUINT64_FORMAT ",'number':1,'error':'{}'},"
                            "{'kind':'send','to':'account','key':'b','body':'4'}",
                            kinds[i], inbox->arrival_index);
        Brood__Command *command = fuzz_operations(state, operations);
        if (i == 0)
            command->report->report->states[0]->inbox =
                inbox_part_new(inbox, 0, state_index(state));
        add(corpus, command);
    }
}

void fuzz_seed(GPtrArray *corpus)
{
    struct state *state = new_state();
    add(corpus, put_child("new", "/bin/true"));
    add(corpus, put_child("web", "/bin/false"));
    for (int kind = BROOD__CHILD_REQUEST__KIND__START; kind <= BROOD__CHILD_REQUEST__KIND__SIGNAL;
         kind++) {
        add(corpus, child_request("web", (Brood__ChildRequest__Kind)kind, "n2"));
    }
    add(corpus, by_token("t-1", put_child("web", "/bin/false")));
    add(corpus,
        by_token("t-1",
                 create_token("{'name':'b','rules':[{'right':'read','scope':'prefix:we'}]}")));
    add(corpus, by_token("t-2", join_node("n7", "a")));
    add(corpus, by_token("t-1", revoke_token("t-1")));
    add(corpus, revoke_token("node-n1"));
    uint64_t rollout = state_step(state, "web")->change->rollout->head->create_index;
    add(corpus, fuzz_release("2"));
    add(corpus, rollout_request(rollout, BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK));
    add(corpus, rollout_timeout(rollout, rollout, rollout));
    add(corpus, rollback_request("web", 0));
    add(corpus,
        apply_manifest("{'update':{'canary':1},'children':[{'name':'web','count':2,"
                       "'update':{'canary':0},"
                       "'command':['a']},{'name':'all','count':'per_node','command':['a']}]}"));
    add(corpus, rollback_request("web", 1));
    add(corpus, put_supervisor("shop", 1));
    add(corpus, workload_request("{'kind':'remove','applications':['shop']}"));
    add(corpus, delete_supervisor("shop"));
    add(corpus, register_node("n1", "another", "boot"));
    add(corpus, register_node("n3", "third", "boot"));
    for (int kind = BROOD__NODE_CHANGE__KIND__SILENT; kind <= BROOD__NODE_CHANGE__KIND__REMOVE_NODE;
         kind++) {
        add(corpus, node_change("n1", (Brood__NodeChange__Kind)kind));
    }
    add(corpus, assign(state, "waiting", "n2"));
    add(corpus, report(state, "web", BROOD__CHILD_STATE__BACKOFF, true));
    add(corpus, report(state, "db", BROOD__CHILD_STATE__STOPPED, true));
    add_inbox_operations(corpus, state);
    state_free(state);
}
