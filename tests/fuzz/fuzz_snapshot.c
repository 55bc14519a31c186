/* fuzz_snapshot.c — any bytes as a snapshot: it is refused with a reason, or gives a whole state
 * that saves alike. The same as a file that is kept, also with a checksum that fits. */
#include "raft_fsm/snapshot/snapshot_file.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_state.h"

static void read_file(const uint8_t *data, size_t size)
{
    g_autoptr(GError) error = NULL;
    struct snapshot_file_contents contents;
    if (snapshot_file_read(data, size, &contents, &error)) {
        g_assert(contents.records >= data && contents.records + contents.size <= data + size);
        brood__snapshot_description__free_unpacked(contents.description, NULL);
    } else {
        g_assert(error != NULL && error->message[0] != '\0');
    }
}

static void read_as_records(const uint8_t *data, size_t size)
{
    static const char line[] = "brood snapshot 1\n";
    g_autoptr(GByteArray) bytes = g_byte_array_new();
    g_autoptr(GChecksum) checksum = g_checksum_new(G_CHECKSUM_SHA256);
    uint8_t digest[32];
    gsize digest_size = sizeof digest;
    g_byte_array_append(bytes, (const guint8 *)line, sizeof line - 1);
    g_byte_array_append(bytes, data, (guint)size);
    g_byte_array_append(bytes, (const guint8 *)"\0\0\0", 4);
    g_checksum_update(checksum, bytes->data, bytes->len);
    g_checksum_get_digest(checksum, digest, &digest_size);
    g_byte_array_append(bytes, digest, sizeof digest);
    read_file(bytes->data, bytes->len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autoptr(GError) error = NULL;
    read_file(data, size);
    read_as_records(data, size);
    struct state *state = snapshot_restore(data, size, &error);
    if (state == NULL) {
        g_assert(error != NULL && error->message[0] != '\0');
        return 0;
    }
    fuzz_check_state(state);
    state_free(state);
    return 0;
}

static void add(GPtrArray *corpus, const struct state *state)
{
    g_ptr_array_add(corpus, g_byte_array_free_to_bytes(bytes_of(state)));
}

static void add_file(GPtrArray *corpus, const struct state *state)
{
    static const struct snapshot_origin origin = {.version = "1", .server_id = 1, .at_ms = 1};
    struct snapshot_file *file = snapshot_file_new(snapshot_take(state), &origin);
    GByteArray *bytes = g_byte_array_new();
    snapshot_file_write(file, bytes, G_MAXUINT / 2);
    snapshot_file_free(file);
    g_ptr_array_add(corpus, g_byte_array_free_to_bytes(bytes));
}

void fuzz_seed(GPtrArray *corpus)
{
    struct state *state = state_new();
    add(corpus, state);
    add_file(corpus, state);
    fuzz_run_child(state, "web", "n1");
    add(corpus, state);
    fuzz_apply(state, create_token("{'name':'a','rules':[{'right':'read','scope':'group:g'}]}"));
    fuzz_apply(state, revoke_token("node-n9"));
    fuzz_apply(state, put_supervisor("shop", 4));
    fuzz_apply(state, put_child("waiting", "/bin/true"));
    fuzz_run_child(state, "db", "n2");
    fuzz_apply(state, child_request("web", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    add(corpus, state);
    fuzz_apply(state, report(state, "web", BROOD__CHILD_STATE__STOPPED, true));
    fuzz_apply(state, node_change("n2", BROOD__NODE_CHANGE__KIND__LOST));
    add(corpus, state);
    fuzz_apply(state, fuzz_release("1"));
    fuzz_apply(state, fuzz_release("2"));
    add(corpus, state);
    fuzz_fill_inboxes(state, "n1");
    add(corpus, state);
    state_free(state);
}
