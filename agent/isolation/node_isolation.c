#include "agent/isolation/node_isolation.h"
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/own_addresses.h"
#include "lib/base/address.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/base/threads/resolver.h"
#include "lib/model/limits.h"
#include <linux/capability.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* ---------------------------------------------------------------- the registration */

const char *node_isolation_obstacle(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{0}};
    const uint32_t needed = 1u << CAP_SYS_ADMIN | 1u << CAP_NET_ADMIN | 1u << CAP_SYS_PTRACE;
    if (geteuid() != 0) return "the agent does not run as root";
    if (syscall(SYS_capget, &header, sets) != 0 || (sets[0].effective & needed) != needed)
        return "the agent lacks CAP_SYS_ADMIN, CAP_NET_ADMIN or CAP_SYS_PTRACE";
    return NULL;
}

static void add_address(Brood__AgentRegistration *registration, const char *address)
{
    if (strings_contain(registration->ip_addresses, registration->n_ip_addresses, address)) return;
    if (registration->n_ip_addresses < LIMIT_NODE_ADDRESSES)
        MESSAGE_APPEND(registration, ip_addresses, g_strdup(address));
}

void node_isolation_describe(Brood__AgentRegistration *registration)
{
    registration->isolation_obstacle = g_strdup(node_isolation_obstacle());
    /* Behind NAT, no interface has the advertised address. */
    g_autofree char *host = address_without_brackets(registration->address);
    g_autofree char *advertised = resolver_peek_one(host);
    if (advertised != NULL && !address_host_is_loopback(advertised) &&
        strchr(advertised, '%') == NULL)
        add_address(registration, advertised);
    g_autoptr(GPtrArray) own = own_addresses_list();
    if (own == NULL) return;
    EACH_POINTER (const char, address, own)
        add_address(registration, address);
}

/* ---------------------------------------------------------------- the addresses of all nodes */

struct node_isolation {
    struct job_pool *pool;
    char *path;
    char *unwritten; /* the file's next text, or NULL */
    bool is_writing, has_warned;
};

/* Owns what the thread uses, because it may outlive the module. */
struct write_job {
    struct node_isolation *isolation;
    char *path, *text;
    GError *error;
};

static void write_addresses(void *data)
{
    struct write_job *job = data;
    /* The gateways are unprivileged, and the umask may be strict. */
    if (g_file_set_contents_full(job->path, job->text, -1, G_FILE_SET_CONTENTS_CONSISTENT, 0644,
                                 &job->error))
        chmod(job->path, 0644);
}

static void end_write(struct node_isolation *isolation, struct write_job *job)
{
    isolation->is_writing = false;
    if (job->error != NULL && !isolation->has_warned)
        g_warning("cannot record the nodes' addresses, will retry: %s", job->error->message);
    isolation->has_warned = job->error != NULL;
    if (job->error != NULL && isolation->unwritten == NULL)
        isolation->unwritten = g_steal_pointer(&job->text);
}

static void on_written(void *data, bool abandoned)
{
    g_autofree struct write_job *job = data;
    if (!abandoned) end_write(job->isolation, job);
    g_clear_error(&job->error);
    g_free(job->path);
    g_free(job->text);
}

void node_isolation_record_grant(struct node_isolation *isolation, const Brood__LeaseGrant *grant)
{
    if (isolation->path == NULL) return;
    if (grant->has_addresses_digest) {
        GString *text = g_string_new(NULL);
        EACH_REPEATED (const char, address, grant, node_addresses)
            g_string_append_printf(text, "%s\n", address);
        g_free(isolation->unwritten);
        isolation->unwritten = g_string_free(text, FALSE);
    }
    if (isolation->unwritten == NULL || isolation->is_writing) return;
    struct write_job job = {isolation, g_strdup(isolation->path),
                            g_steal_pointer(&isolation->unwritten), NULL};
    isolation->is_writing = true;
    job_pool_submit(isolation->pool, write_addresses, on_written, g_memdup2(&job, sizeof job));
}

struct node_isolation *node_isolation_open(uv_loop_t *loop, const char *data_dir)
{
    struct node_isolation *isolation = g_new0(struct node_isolation, 1);
    isolation->pool = job_pool_open(loop, 1);
    if (node_isolation_obstacle() == NULL)
        isolation->path = g_build_filename(data_dir, NODE_ADDRESSES_FILE, NULL);
    return isolation;
}

void node_isolation_close(struct node_isolation *isolation)
{
    if (isolation == NULL) return;
    job_pool_close(isolation->pool);
    g_free(isolation->path);
    g_free(isolation->unwritten);
    g_free(isolation);
}
