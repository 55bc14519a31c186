/* tls: makes a cluster's certificate authority and its certificates. Only `tls metrics` needs a
 * server. */
#include "cli/api.h"
#include "cli/command.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/model/spec/spec.h"
#include "lib/tls/issue.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define DAY_S INT64_C(86400)
#define DAYS_MAX 36500
#define HOSTS_MAX 100

static struct {
    char *dir, *server, *agent, *client;
    int ca_days, days;
    char **hosts;
} options = {.ca_days = 3650, .days = 365};

static char *path_of(const char *stem, const char *extension)
{
    g_autofree char *name = g_strconcat(stem, extension, NULL);
    return g_build_filename(options.dir != NULL ? options.dir : "", name, NULL);
}

static bool check_days(int days, GError **error)
{
    if (days >= 1 && days <= DAYS_MAX) return true;
    return error_set(error, ERROR_INVALID, "--days must be between 1 and %d, not %d", DAYS_MAX,
                     days);
}

static bool write_pair(const struct tls_pair *pair, const char *stem, GError **error)
{
    g_autofree char *certificate = path_of(stem, ".pem"), *key = path_of(stem, ".key");
    if (!tls_pair_write(pair, certificate, key, error)) return false;
    g_autoptr(GDateTime) end =
        g_date_time_new_from_unix_utc(gnutls_x509_crt_get_expiration_time(pair->certificate));
    g_autofree char *day = g_date_time_format(end, "%F");
    printf("wrote %s and %s, valid until %s\n", certificate, key, day);
    return true;
}

/* ---------------------------------------------------------------- ca */

static const struct cli_option ca_options[] = {
    {"dir", 0, OPTION_PATH(&options.dir, "DIR"),
     "Directory for the files (default: the current one)"},
    {"days", 0, OPTION_NUMBER(&options.ca_days, "N"), "Validity in days (default: 3650)"},
    {0},
};

static int run_tls_ca(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    g_auto(tls_pair) pair = {0};
    if (!check_days(options.ca_days, &error)) return command_fail(EXIT_USAGE, "%s", error->message);
    g_autofree char *certificate = path_of("ca", ".pem"), *key = path_of("ca", ".key");
    if (g_file_test(certificate, G_FILE_TEST_EXISTS) || g_file_test(key, G_FILE_TEST_EXISTS)) {
        return command_fail(EXIT_FAILED,
                            "%s or %s already exists, and a certificate authority is never "
                            "overwritten; use another --dir",
                            certificate, key);
    }
    if (options.dir != NULL) {
        if (g_mkdir_with_parents(options.dir, 0755) != 0)
            return command_fail(EXIT_FAILED, "cannot create directory %s: %s", options.dir,
                                g_strerror(errno));
    }
    if (tls_issue_authority(options.ca_days * DAY_S, &pair, &error)) {
        if (write_pair(&pair, "ca", &error)) return EXIT_DONE;
    }
    return command_fail(EXIT_FAILED, "cannot create the certificate authority: %s", error->message);
}

const struct command tls_ca_command = {
    .name = "cluster tls ca",
    .summary = "Create a certificate authority",
    .usage = "[OPTION...]",
    .description =
        "Creates a certificate authority. Every machine and every user needs ca.pem.\n"
        "Whoever has ca.key controls the cluster: keep it off the cluster's machines.\n\n"
        "  brood cluster tls ca --dir tls",
    .options = {ca_options},
    .api = API_NONE,
    .run = run_tls_ca,
};

/* ---------------------------------------------------------------- cert */

static const struct cli_option cert_options[] = {
    {"server", 0, OPTION_TEXT(&options.server, "ID"),
     "Create a certificate for the server with this id"},
    {"agent", 0, OPTION_TEXT(&options.agent, "NAME"),
     "Create a certificate for the agent of this node"},
    {"client", 0, OPTION_TEXT(&options.client, "NAME"),
     "Create a certificate for a person or a program"},
    {"host", 0, OPTION_TEXTS(&options.hosts, "HOST"),
     "Address or DNS name at which the server is reached, besides localhost (repeatable)"},
    {"dir", 0, OPTION_PATH(&options.dir, "DIR"),
     "Directory of ca.pem, ca.key and the new files (default: the current one)"},
    {"days", 0, OPTION_NUMBER(&options.days, "N"), "Validity in days (default: 365)"},
    {0},
};

static const char *const role_names[] = {
    [TLS_SERVER] = "server", [TLS_AGENT] = "agent", [TLS_CLIENT] = "client"};

static bool read_hosts(GPtrArray *hosts, GError **error)
{
    static const char *const always[] = {"localhost", "127.0.0.1", "::1", NULL};
    for (char **host = options.hosts; host != NULL && *host != NULL; host++) {
        g_autofree char *lower = g_ascii_strdown(*host, -1);
        bool is_name = lower[0] != '[' && address_is_host(lower, strlen(lower));
        if (!is_name && !g_hostname_is_ip_address(lower))
            return error_set(
                error, ERROR_INVALID,
                "--host: invalid host '%s': must be an IP address or DNS name without a port",
                *host);
        if (g_str_has_suffix(lower, ".brood"))
            return error_set(error, ERROR_INVALID, "--host: names that end in .brood are reserved");
        if (hosts->len == HOSTS_MAX)
            return error_set(error, ERROR_INVALID,
                             "the number of --host options exceeds the limit of %d", HOSTS_MAX);
        if (!g_strv_contains(always, lower)) g_ptr_array_add(hosts, *host);
    }
    for (size_t i = 0; i < G_N_ELEMENTS(always); i++)
        g_ptr_array_add(hosts, (char *)always[i]);
    return true;
}

/* `subject` borrows from `hosts`. */
static bool read_subject(struct tls_subject *subject, GPtrArray *hosts, GError **error)
{
    if ((options.server != NULL) + (options.agent != NULL) + (options.client != NULL) != 1)
        return error_set(error, ERROR_INVALID,
                         "exactly one of --server ID, --agent NAME and --client NAME is required");
    if (!check_days(options.days, error)) return false;
    subject->lifetime_s = options.days * DAY_S;
    if (options.server == NULL) {
        subject->role = options.agent != NULL ? TLS_AGENT : TLS_CLIENT;
        subject->name = options.agent != NULL ? options.agent : options.client;
        if (options.hosts != NULL)
            return error_set(error, ERROR_INVALID, "--host requires --server");
        if (name_is_valid(subject->name)) return true;
        return error_set(error, ERROR_INVALID,
                         "--%s: invalid name '%s': only a-z, 0-9, '.', '_' and '-' are allowed",
                         role_names[subject->role], subject->name);
    }
    if (options.server[0] == '0' ||
        !g_ascii_string_to_unsigned(options.server, 10, 1, G_MAXINT64, NULL, NULL)) {
        return error_set(error, ERROR_INVALID,
                         "--server must be the server's --id, such as 1, not '%s'", options.server);
    }
    if (!read_hosts(hosts, error)) return false;
    subject->role = TLS_SERVER;
    subject->name = options.server;
    subject->hosts = (const char *const *)hosts->pdata;
    return true;
}

static int run_tls_cert(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    g_autoptr(GPtrArray) hosts = g_ptr_array_new();
    g_auto(tls_pair) authority = {0}, pair = {0};
    struct tls_subject subject = {.role = TLS_NOBODY};
    if (!read_subject(&subject, hosts, &error))
        return command_fail(EXIT_USAGE, "%s", error->message);
    g_autofree char *certificate = path_of("ca", ".pem"), *key = path_of("ca", ".key");
    g_autofree char *stem = g_strconcat(role_names[subject.role], "-", subject.name, NULL);
    if (!tls_pair_read_authority(certificate, key, &authority, &error))
        return command_fail(EXIT_FAILED,
                            "%s; run 'brood cluster tls ca' to create a certificate authority",
                            error->message);
    if (tls_issue_certificate(&authority, &subject, &pair, &error)) {
        if (write_pair(&pair, stem, &error)) return EXIT_DONE;
    }
    return command_fail(EXIT_FAILED, "cannot create the certificate: %s", error->message);
}

const struct command tls_cert_command = {
    .name = "cluster tls cert",
    .summary = "Create a server's, an agent's or a client's certificate",
    .usage = "--server ID | --agent NAME | --client NAME [OPTION...]",
    .description = "Creates or renews a certificate and its key, such as server-1.pem and\n"
                   "server-1.key. Servers and agents reload replaced files automatically.\n\n"
                   "  brood cluster tls cert --server 1 --host 10.0.0.1 --host brood.example.org\n"
                   "  brood cluster tls cert --agent n1",
    .options = {cert_options},
    .api = API_NONE,
    .run = run_tls_cert,
};

/* ---------------------------------------------------------------- metrics */

static const struct cli_option metrics_options[] = {
    {"dir", 0, OPTION_PATH(&options.dir, "DIR"),
     "Directory for the files (default: the current one)"},
    {0},
};

static int renew_authority_file(struct api *api)
{
    g_auto(api_response) response = {0};
    if (!api_get(api, "/v1/ca", &response)) return api_fail(&response);
    g_autoptr(GError) error = NULL;
    g_autofree char *path = path_of("ca", ".pem");
    if (!tls_write_certificate(path, response.body, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    printf("wrote %s\n", path);
    return EXIT_DONE;
}

/* An existing key is kept, so that a scraper never reads two files that do not match. */
static int run_tls_metrics(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *path = path_of("client-" TLS_METRICS_CLIENT, ".pem");
    g_autofree char *key_path = path_of("client-" TLS_METRICS_CLIENT, ".key"), *key = NULL;
    bool has_key = g_file_test(key_path, G_FILE_TEST_EXISTS);
    if (has_key) g_file_get_contents(key_path, &key, NULL, &error);
    else key = tls_key_generate(&error);
    g_autofree char *csr = NULL;
    if (key != NULL) csr = tls_request_new(key, &error);
    if (csr == NULL) return command_fail(EXIT_FAILED, "%s: %s", key_path, error->message);

    Brood__CertificateRequest request = BROOD__CERTIFICATE_REQUEST__INIT;
    request.csr = csr;
    g_autofree char *body = json_encode_text(&request.base, NULL);
    g_auto(api_response) response = {0};
    api_send(
        call->api,
        &(struct api_request){.method = "POST", .path = "/v1/certificates/metrics", .body = body},
        &response);
    message_autofree Brood__IssuedCertificate *issued =
        api_decode(&response, &brood__issued_certificate__descriptor);
    if (issued == NULL) return api_fail(&response);
    if (!has_key) {
        if (!new_file_replace(key_path, key, strlen(key), &error))
            return command_fail(EXIT_FAILED, "%s", error->message);
    }
    if (!tls_write_certificate(path, issued->certificate, &error))
        return command_fail(EXIT_FAILED, "%s", error->message);
    printf("wrote %s for the key in %s\n", path, key_path);
    return renew_authority_file(call->api);
}

const struct command tls_metrics_command = {
    .name = "cluster tls metrics",
    .summary = "Obtain the certificate for scraping the agents' metrics",
    .usage = "[OPTION...]",
    .description =
        "Creates or renews client-metrics.pem, client-metrics.key and ca.pem, in a\n"
        "cluster that 'brood init' has created. It needs a token that may read the\n"
        "metrics. Run it regularly, because the certificate expires, and ends with its CA.\n\n"
        "  brood cluster tls metrics --dir /etc/prometheus",
    .options = {metrics_options},
    .run = run_tls_metrics,
};
