#include "agent/exposure/port_filter.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <linux/bpf.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PORTS (UINT16_MAX + 1)
#define LOOPBACK_INTERFACE 1 /* its index in every network namespace */

enum filter_state {
    FILTER_NOT_STARTED,
    FILTER_NOT_NEEDED, /* no port has been added */
    FILTER_ACTIVE,
    FILTER_UNAVAILABLE,
};

struct port_filter {
    enum filter_state state;
    char *cgroup;
    GHashTable *ports;  /* a child's name → its port */
    GHashTable *counts; /* port → the number of such children */
    int map;            /* port in network byte order → whether it is confined; -1 unless active */
};

static const enum bpf_attach_type hooks[] = {BPF_CGROUP_INET4_BIND, BPF_CGROUP_INET6_BIND};

static int bpf(enum bpf_cmd command, union bpf_attr *attributes)
{
    return (int)syscall(SYS_bpf, command, attributes, sizeof *attributes);
}

/* ---------------------------------------------------------------- the programs */

/* Like systemd's, they are assembled here, so that building brood needs no compiler for eBPF. */
#define INSTRUCTION(operation, to, from, offset, value)                                            \
    ((struct bpf_insn){(operation), BPF_REG_##to, (from), (offset), (int32_t)(value)})
#define COPY(to, from) INSTRUCTION(BPF_ALU64 | BPF_MOV | BPF_X, to, BPF_REG_##from, 0, 0)
#define COMPUTE(operation, to, value) INSTRUCTION(BPF_ALU64 | (operation) | BPF_K, to, 0, 0, value)
#define SET(to, value) COMPUTE(BPF_MOV, to, value)
#define SET_WIDE(to, kind, value)                                                                  \
    INSTRUCTION(BPF_LD | BPF_DW | BPF_IMM, to, kind, 0, (uint32_t)(value)),                        \
        INSTRUCTION(0, 0, 0, 0, (uint64_t)(value) >> 32)
#define LOAD(to, from, at) INSTRUCTION(BPF_LDX | BPF_W | BPF_MEM, to, BPF_REG_##from, at, 0)
#define STORE(to, at, from) INSTRUCTION(BPF_STX | BPF_W | BPF_MEM, to, BPF_REG_##from, at, 0)
#define CALL(helper) INSTRUCTION(BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_##helper)
#define EXIT INSTRUCTION(BPF_JMP | BPF_EXIT, 0, 0, 0, 0)
/* These two jump to the end, where the call of bind(2) is allowed. load_program sets the offset. */
#define DONE_IF(test, left, value) INSTRUCTION(BPF_JMP | (test) | BPF_K, left, 0, -1, value)
#define DONE_IF_DIFFERENT(left, right)                                                             \
    INSTRUCTION(BPF_JMP | BPF_JNE | BPF_X, left, BPF_REG_##right, -1, 0)
#define FIELD(name) offsetof(struct bpf_sock_addr, name)
#define STACK_WORD (-4) /* relative to register 10 */
#define APPEND(program, ...)                                                                       \
    do {                                                                                           \
        const struct bpf_insn part[] = {__VA_ARGS__};                                              \
        g_array_append_vals(program, part, G_N_ELEMENTS(part));                                    \
    } while (0)

/* Continues, with the context in register 6, only for a TCP socket with a confined port. A
 * container has a network of its own, in which the same number is another port. */
static void append_conditions(GArray *program, int map, uint64_t network)
{
    APPEND(program, COPY(6, 1), LOAD(2, 6, FIELD(type)), DONE_IF(BPF_JNE, 2, SOCK_STREAM));
    APPEND(program, LOAD(2, 6, FIELD(user_port)), STORE(10, STACK_WORD, 2),
           SET_WIDE(1, BPF_PSEUDO_MAP_FD, map), COPY(2, 10), COMPUTE(BPF_ADD, 2, STACK_WORD),
           CALL(map_lookup_elem), DONE_IF(BPF_JEQ, 0, 0), LOAD(2, 0, 0), DONE_IF(BPF_JEQ, 2, 0));
    APPEND(program, COPY(1, 6), CALL(get_netns_cookie), SET_WIDE(2, 0, network),
           DONE_IF_DIFFERENT(0, 2));
}

/* Any IPv4 address outside of 127.0.0.0/8 becomes 127.0.0.1. */
static void append_address_change(GArray *program)
{
    APPEND(program, LOAD(2, 6, FIELD(user_ip4)),
           INSTRUCTION(BPF_ALU | BPF_END | BPF_TO_BE, 2, 0, 0, 32), COMPUTE(BPF_RSH, 2, 24),
           DONE_IF(BPF_JEQ, 2, IN_LOOPBACKNET), SET(2, htonl(INADDR_LOOPBACK)),
           STORE(6, FIELD(user_ip4), 2));
}

/* An IPv6 socket keeps its address, because it may serve 127.0.0.1 too, and is bound to the
 * interface instead. If that fails, so does bind(2). */
static void append_interface_binding(GArray *program)
{
    APPEND(program, SET(2, LOOPBACK_INTERFACE), STORE(10, STACK_WORD, 2), COPY(1, 6),
           SET(2, SOL_SOCKET), SET(3, SO_BINDTOIFINDEX), COPY(4, 10),
           COMPUTE(BPF_ADD, 4, STACK_WORD), SET(5, sizeof(int)), CALL(setsockopt),
           DONE_IF(BPF_JEQ, 0, 0), SET(0, 0), EXIT);
}

/* Returns its descriptor, or -1 with errno. */
static int load_program(enum bpf_attach_type hook, int map, uint64_t network)
{
    g_autoptr(GArray) program = g_array_new(false, false, sizeof(struct bpf_insn));
    append_conditions(program, map, network);
    if (hook == BPF_CGROUP_INET4_BIND) append_address_change(program);
    else append_interface_binding(program);
    for (guint i = 0; i < program->len; i++) {
        struct bpf_insn *instruction = &g_array_index(program, struct bpf_insn, i);
        if (BPF_CLASS(instruction->code) == BPF_JMP && instruction->off == -1)
            instruction->off = (int16_t)(program->len - i - 1);
    }
    APPEND(program, SET(0, 1), EXIT);
    union bpf_attr load = {.prog_type = BPF_PROG_TYPE_CGROUP_SOCK_ADDR,
                           .insn_cnt = program->len,
                           .insns = (uintptr_t)program->data,
                           .license = (uintptr_t)"",
                           .prog_name = "brood_ports",
                           .expected_attach_type = hook};
    return bpf(BPF_PROG_LOAD, &load);
}

/* Returns 0 with errno if the kernel is too old. */
static uint64_t own_network(void)
{
    uint64_t cookie = 0;
    autoclose int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return 0;
    getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, &cookie, &(socklen_t){sizeof cookie});
    return cookie;
}

/* Each replaces the program that the hook had. Returns false with errno. */
static bool attach_programs(int cgroup, int map)
{
    uint64_t network = own_network();
    if (network == 0) return false;
    EACH_IN (const enum bpf_attach_type, hook, hooks, G_N_ELEMENTS(hooks)) {
        int program = load_program(*hook, map, network);
        if (program < 0) return false;
        union bpf_attr attach = {.target_fd = (uint32_t)cgroup,
                                 .attach_bpf_fd = (uint32_t)program,
                                 .attach_type = *hook,
                                 .attach_flags = BPF_F_ALLOW_OVERRIDE};
        int result = bpf(BPF_PROG_ATTACH, &attach);
        close(program);
        if (result != 0) return false;
    }
    return true;
}

static void detach_programs(const char *path)
{
    autoclose int cgroup = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (cgroup < 0) return;
    EACH_IN (const enum bpf_attach_type, hook, hooks, G_N_ELEMENTS(hooks))
        bpf(BPF_PROG_DETACH,
            &(union bpf_attr){.target_fd = (uint32_t)cgroup, .attach_type = *hook});
}

/* ---------------------------------------------------------------- the ports */

/* An array has all of its entries already, so this cannot fail. */
static void write_entry(int map, unsigned port, uint32_t is_confined)
{
    uint32_t key = htons((uint16_t)port);
    union bpf_attr update = {
        .map_fd = (uint32_t)map, .key = (uintptr_t)&key, .value = (uintptr_t)&is_confined};
    if (map >= 0) bpf(BPF_MAP_UPDATE_ELEM, &update);
}

static void activate(struct port_filter *filter)
{
    union bpf_attr create = {.map_type = BPF_MAP_TYPE_ARRAY,
                             .key_size = sizeof(uint32_t),
                             .value_size = sizeof(uint32_t),
                             .max_entries = PORTS};
    filter->map = bpf(BPF_MAP_CREATE, &create);
    EACH_HASH_KEY (const void, port, filter->counts)
        write_entry(filter->map, GPOINTER_TO_UINT(port), true);
    autoclose int cgroup =
        filter->map >= 0 ? open(filter->cgroup, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool is_attached = cgroup >= 0 && attach_programs(cgroup, filter->map);
    if (!is_attached) g_message("cannot confine exposed ports to loopback: %s", g_strerror(errno));
    filter->state = is_attached ? FILTER_ACTIVE : FILTER_UNAVAILABLE;
}

static void count_port(struct port_filter *filter, void *port, int step)
{
    int count = GPOINTER_TO_INT(g_hash_table_lookup(filter->counts, port)) + step;
    if (count == 0) g_hash_table_remove(filter->counts, port);
    else g_hash_table_insert(filter->counts, port, GINT_TO_POINTER(count));
    write_entry(filter->map, GPOINTER_TO_UINT(port), count > 0);
}

void port_filter_remove(struct port_filter *filter, const char *name)
{
    void *port = g_hash_table_lookup(filter->ports, name);
    if (port == NULL) return;
    count_port(filter, port, -1);
    g_hash_table_remove(filter->ports, name);
}

void port_filter_add(struct port_filter *filter, const Brood__ChildSpec *spec,
                     const Brood__ChildStatus *status)
{
    port_filter_remove(filter, status->name);
    EACH_REPEATED (const Brood__PortEntry, port, status, ports) {
        if (!expose_has_port(spec, port->key) || spec->expose->publish) continue;
        if (spec_port_is_private(spec, port->key)) continue;
        g_hash_table_insert(filter->ports, g_strdup(status->name), GUINT_TO_POINTER(port->value));
        count_port(filter, GUINT_TO_POINTER(port->value), 1);
        if (filter->state == FILTER_NOT_NEEDED) activate(filter);
    }
}

void port_filter_start(struct port_filter *filter, const char *cgroup)
{
    if (filter->state != FILTER_NOT_STARTED) return;
    filter->cgroup = g_strdup(cgroup);
    filter->state = cgroup != NULL ? FILTER_NOT_NEEDED : FILTER_UNAVAILABLE;
    if (cgroup == NULL) return;
    if (g_hash_table_size(filter->ports) > 0) activate(filter);
    else detach_programs(cgroup);
}

bool port_filter_is_active(const struct port_filter *filter)
{
    return filter->state == FILTER_ACTIVE;
}

struct port_filter *port_filter_new(void)
{
    struct port_filter filter = {.ports =
                                     g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
                                 .counts = g_hash_table_new(NULL, NULL),
                                 .map = -1};
    return g_memdup2(&filter, sizeof filter);
}

void port_filter_free(struct port_filter *filter)
{
    if (filter == NULL) return;
    if (filter->map >= 0) close(filter->map);
    g_hash_table_unref(filter->ports);
    g_hash_table_unref(filter->counts);
    g_free(filter->cgroup);
    g_free(filter);
}
