/* writers — many clients that put small specs, each over a connection of its own, and what they
 * see.
 *
 *   writers [--clients N] [--rate R] [--seconds S] [--names K] [--gaps MS] [--until-first] [--etcd]
 *           HOST:PORT…
 *
 * Without --rate each client puts again as soon as it has been answered. With it R puts a second
 * fall due, whether or not earlier ones have been answered, and a put's latency counts from when it
 * was due; N is how many may be on their way then.
 *
 * A put that the servers ask to repeat (503, or 504: its outcome is unknown), or whose connection
 * breaks, is repeated with the same body, at another server, until it is acknowledged: its latency
 * counts all of that. Clients go to the leader that an answer has named. Any other answer is a
 * failed put. With --until-first nothing is repeated, and the first acknowledgement ends it all.
 * --etcd speaks the JSON gateway of etcd instead.
 *
 * SIGTERM ends the time early. Prints `name value` lines, and with --gaps a line `gap FROM TO` for
 * each time without any acknowledgement that was longer than MS; times are seconds of
 * CLOCK_MONOTONIC. Addresses are numeric. Single-threaded, so that it takes little from what it
 * measures. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <linux/time_types.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SERVERS_MAX 16
#define CLIENTS_MAX 4096
#define PAUSE_NS 5000000u        /* before a put is repeated */
#define PATIENCE_NS 12000000000u /* for an answer; servers give up after 10 s themselves */
#define DRAIN_NS 15000000000u    /* for those on their way when the time is over */
#define EVENTS 256

enum phase { IDLE, CONNECTING, AWAITING, PAUSING };

struct client {
    enum phase phase;
    int fd;               /* -1: none */
    unsigned server;      /* that fd is connected to */
    unsigned next;        /* server to try when the leader is unknown */
    uint64_t due_ns;      /* of the put that it carries */
    uint64_t deadline_ns; /* of the phase, when it is AWAITING, CONNECTING or PAUSING */
    uint64_t number;
    size_t sent, out_size, in_size;
    char out[1024], in[8192];
};

static struct {
    unsigned clients, names;
    double rate, seconds;
    uint64_t gap_ns;
    bool until_first, etcd;
} options = {.clients = 1, .names = 10000, .seconds = 4};

static struct {
    struct sockaddr_in address;
    const char *text;
} servers[SERVERS_MAX];
static unsigned server_count;
static unsigned preferred; /* server_count: none is known */

static struct client *clients;
static unsigned *idle, idle_count;
static int epoll_fd;
static uint64_t begin_ns, end_ns, last_ack_ns, longest_gap_ns, issued;
static uint32_t *latencies_us;
static size_t acknowledged, latencies_size;
static volatile sig_atomic_t asked_to_end;
static uint64_t no_leader, unknown_outcome, broken, failed;

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void die(const char *what)
{
    perror(what);
    exit(1);
}

/* ---- what is written */

static void encode_base64(const char *text, size_t size, char *out)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    for (size_t i = 0; i < size; i += 3) {
        unsigned bits = 0;
        for (size_t j = 0; j < 3; j++)
            bits = bits << 8 | (i + j < size ? (unsigned char)text[i + j] : 0u);
        for (size_t j = 0; j < 4; j++)
            *out++ = i + j <= size ? digits[bits >> (18 - 6 * j) & 63] : '=';
    }
    *out = '\0';
}

static void compose(struct client *client)
{
    char body[768], name[32], path[64];
    /* Spread over the names, and different from the last one of its name. */
    unsigned key = (unsigned)(client->number * 7919 % options.names);
    snprintf(name, sizeof name, "p%05u", key); /* the same names as in put.lua */
    if (options.etcd) {
        char key64[64], value[151], value64[256];
        memset(value, 'x', sizeof value);
        snprintf(value, 32, "%020" PRIu64, client->number);
        encode_base64(name, strlen(name), key64);
        encode_base64(value, 150, value64);
        snprintf(path, sizeof path, "/v3/kv/put");
        snprintf(body, sizeof body, "{\"key\":\"%s\",\"value\":\"%s\"}", key64, value64);
    } else {
        snprintf(path, sizeof path, "/v1/children/%s", name);
        snprintf(body, sizeof body,
                 "{\"name\":\"%s\",\"command\":[\"/usr/bin/app\",\"--port\",\"8080\"],"
                 "\"env\":{\"MODE\":\"prod\",\"COUNT\":\"%" PRIu64 "\"},"
                 "\"placement\":{\"require\":[\"planet == mars\"]}}",
                 name, client->number);
    }
    client->out_size =
        (size_t)snprintf(client->out, sizeof client->out,
                         "%s %s HTTP/1.1\r\nHost: brood\r\nContent-Type: application/json\r\n"
                         "Content-Length: %zu\r\n\r\n%s",
                         options.etcd ? "POST" : "PUT", path, strlen(body), body);
}

/* ---- what has come of it */

static void record_ack(const struct client *client)
{
    uint64_t now = now_ns(), took_us = (now - client->due_ns) / 1000;
    if (acknowledged == latencies_size) {
        latencies_size = latencies_size == 0 ? 65536 : 2 * latencies_size;
        latencies_us = realloc(latencies_us, latencies_size * sizeof *latencies_us);
        if (latencies_us == NULL) die("memory");
    }
    latencies_us[acknowledged++] = took_us > UINT32_MAX ? UINT32_MAX : (uint32_t)took_us;
    uint64_t gap = now - last_ack_ns;
    if (gap > longest_gap_ns) longest_gap_ns = gap;
    if (options.gap_ns > 0 && gap > options.gap_ns)
        printf("gap %.6f %.6f\n", (double)last_ack_ns / 1e9, (double)now / 1e9);
    last_ack_ns = now;
}

static void make_idle(struct client *client)
{
    client->phase = IDLE;
    idle[idle_count++] = (unsigned)(client - clients);
}

static void disconnect(struct client *client)
{
    if (client->fd >= 0) close(client->fd);
    client->fd = -1;
}

/* The put is to be repeated, at another server when the connection broke or nobody leads. */
static void pause_client(struct client *client)
{
    if (options.until_first) {
        make_idle(client);
        return;
    }
    client->phase = PAUSING;
    client->deadline_ns = now_ns() + PAUSE_NS;
}

static void lose_connection(struct client *client)
{
    if (client->server == preferred) preferred = server_count;
    client->next = (client->server + 1) % server_count;
    disconnect(client);
    broken++;
    pause_client(client);
}

static void take_answer(struct client *client, int status)
{
    if (status / 100 == 2) {
        record_ack(client);
        make_idle(client);
    } else if (status == 503 || status == 504) {
        if (status == 503) no_leader++;
        else unknown_outcome++;
        if (client->server == preferred) preferred = server_count;
        client->next = (client->server + 1) % server_count;
        pause_client(client);
    } else {
        if (failed++ < 5) printf("refused %d %.200s\n", status, client->in);
        make_idle(client);
    }
}

/* ---- one exchange */

static void watch(struct client *client, int operation)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                                .data.ptr = client};
    if (epoll_ctl(epoll_fd, operation, client->fd, &event) != 0) die("epoll_ctl");
}

static void send_more(struct client *client)
{
    while (client->sent < client->out_size) {
        ssize_t size = send(client->fd, client->out + client->sent, client->out_size - client->sent,
                            MSG_NOSIGNAL);
        if (size < 0 && errno == EAGAIN) return;
        if (size < 0) {
            lose_connection(client);
            return;
        }
        client->sent += (size_t)size;
    }
    client->phase = AWAITING;
}

static void begin_put(struct client *client)
{
    unsigned server = preferred < server_count ? preferred : client->next;
    client->deadline_ns = now_ns() + PATIENCE_NS;
    client->sent = client->in_size = 0;
    if (client->fd >= 0 && client->server == server) {
        send_more(client);
        return;
    }
    disconnect(client);
    client->server = server;
    client->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (client->fd < 0) die("socket");
    setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    client->phase = CONNECTING;
    if (connect(client->fd, (struct sockaddr *)&servers[server].address,
                sizeof servers[server].address) != 0 &&
        errno != EINPROGRESS) {
        lose_connection(client);
        return;
    }
    watch(client, EPOLL_CTL_ADD);
}

static const char *header(const char *head, const char *name)
{
    size_t size = strlen(name);
    for (const char *line = strstr(head, "\r\n"); line != NULL; line = strstr(line + 2, "\r\n"))
        if (strncasecmp(line + 2, name, size) == 0 && line[2 + size] == ':')
            return line + 3 + size + strspn(line + 3 + size, " ");
    return NULL;
}

static void record_leader(const char *head)
{
    const char *leader = header(head, "X-Brood-Leader");
    if (leader == NULL) return;
    size_t size = strcspn(leader, "\r ");
    for (unsigned i = 0; i < server_count; i++)
        if (strlen(servers[i].text) == size && strncmp(servers[i].text, leader, size) == 0)
            preferred = i;
}

/* False: more has to come. */
static bool parse_answer(struct client *client)
{
    client->in[client->in_size] = '\0';
    char *end = strstr(client->in, "\r\n\r\n");
    if (end == NULL) return false;
    const char *length = header(client->in, "Content-Length");
    size_t size = (size_t)(end + 4 - client->in) + (length ? strtoul(length, NULL, 10) : 0);
    if (client->in_size < size) return false;
    int status = atoi(client->in + strlen("HTTP/1.1 "));
    end[2] = '\0';
    record_leader(client->in);
    take_answer(client, status);
    return true;
}

static void receive(struct client *client)
{
    for (;;) {
        size_t room = sizeof client->in - 1 - client->in_size;
        ssize_t size = room == 0 ? 0 : recv(client->fd, client->in + client->in_size, room, 0);
        if (size < 0 && errno == EAGAIN) return;
        if (size <= 0) {
            if (client->phase == AWAITING) lose_connection(client);
            else disconnect(client); /* an idle connection was closed */
            return;
        }
        client->in_size += (size_t)size;
        if (client->phase == AWAITING && parse_answer(client)) return;
    }
}

static void on_event(struct client *client, uint32_t events)
{
    if (client->fd < 0) return;
    if (client->phase == CONNECTING) {
        if (events & (EPOLLERR | EPOLLHUP)) {
            lose_connection(client);
            return;
        }
        if (events & EPOLLOUT) send_more(client);
    }
    if (client->fd >= 0 && (events & (EPOLLIN | EPOLLRDHUP | EPOLLERR))) receive(client);
}

/* ---- the whole */

static uint64_t due_ns(uint64_t number)
{
    return begin_ns + (uint64_t)((double)number * 1e9 / options.rate);
}

/* Gives idle clients what is due. */
static void issue(uint64_t now)
{
    while (now < end_ns && (options.rate > 0 ? due_ns(issued) <= now : true)) {
        if (idle_count == 0) {
            if (!options.until_first || options.rate <= 0) return;
            issued++; /* only the first answer counts, and there will be later ones */
            continue;
        }
        struct client *client = &clients[idle[--idle_count]];
        client->due_ns = options.rate > 0 ? due_ns(issued) : now;
        client->number = issued++;
        if (options.until_first) client->next = (unsigned)(issued % server_count);
        compose(client);
        begin_put(client);
    }
}

static uint64_t look_at_deadlines(uint64_t now)
{
    uint64_t next = now + 100000000u;
    for (unsigned i = 0; i < options.clients; i++) {
        struct client *client = &clients[i];
        if (client->phase == IDLE) continue;
        if (client->deadline_ns <= now)
            if (client->phase == PAUSING) begin_put(client);
            else lose_connection(client);
        else if (client->deadline_ns < next) next = client->deadline_ns;
    }
    return next;
}

static void run(void)
{
    struct epoll_event events[EVENTS];
    uint64_t look_ns = 0;
    begin_ns = last_ack_ns = now_ns();
    end_ns = begin_ns + (uint64_t)(options.seconds * 1e9);
    for (;;) {
        uint64_t now = now_ns();
        if (asked_to_end && now < end_ns) end_ns = now;
        issue(now);
        if (now >= look_ns) look_ns = look_at_deadlines(now);
        if (options.until_first && acknowledged > 0) return;
        if (now >= end_ns && (idle_count == options.clients || now >= end_ns + DRAIN_NS)) return;
        uint64_t wake = look_ns < now + PAUSE_NS ? look_ns : now + PAUSE_NS;
        if (options.rate > 0 && idle_count > 0 && due_ns(issued) < wake) wake = due_ns(issued);
        now = now_ns();
        struct __kernel_timespec wait = {.tv_nsec = wake > now ? (long)(wake - now) : 0};
        int count = (int)syscall(SYS_epoll_pwait2, epoll_fd, events, EVENTS, &wait, NULL, 0L);
        for (int i = 0; i < count; i++)
            on_event(events[i].data.ptr, events[i].events);
        look_ns = look_ns < now + PAUSE_NS ? look_ns : now + PAUSE_NS;
    }
}

static void on_signal(int number)
{
    (void)number;
    asked_to_end = 1;
}

static int compare(const void *a, const void *b)
{
    uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;
    return left < right ? -1 : left > right;
}

static void report(void)
{
    double took = (double)(last_ack_ns - begin_ns) / 1e9;
    unsigned waiting = options.clients - idle_count;
    if (options.until_first) {
        if (acknowledged > 0) printf("first %.6f\n", (double)last_ack_ns / 1e9);
        printf("unanswered %u\n", waiting);
        return;
    }
    qsort(latencies_us, acknowledged, sizeof *latencies_us, compare);
    printf("acknowledged %zu\nrate %.1f\n", acknowledged,
           took > 0 ? (double)acknowledged / took : 0);
    if (acknowledged > 0) {
        printf("p50 %.3f\np99 %.3f\nmax %.3f\n", latencies_us[acknowledged / 2] / 1e3,
               latencies_us[acknowledged * 99 / 100] / 1e3, latencies_us[acknowledged - 1] / 1e3);
    }
    printf("longest_gap %.3f\nretried_503 %" PRIu64 "\nretried_504 %" PRIu64
           "\nretried_broken %" PRIu64 "\nfailed %" PRIu64 "\nunanswered %u\n",
           (double)longest_gap_ns / 1e6, no_leader, unknown_outcome, broken, failed, waiting);
}

static void add_server(const char *text)
{
    char host[64];
    const char *colon = strrchr(text, ':');
    if (colon == NULL || server_count == SERVERS_MAX || colon - text >= (long)sizeof host) {
        fprintf(stderr, "'%s' is no address\n", text);
        exit(2);
    }
    snprintf(host, sizeof host, "%.*s", (int)(colon - text), text);
    servers[server_count].text = text;
    servers[server_count].address.sin_family = AF_INET;
    servers[server_count].address.sin_port = htons((uint16_t)atoi(colon + 1));
    if (inet_pton(AF_INET, host, &servers[server_count].address.sin_addr) != 1) {
        fprintf(stderr, "'%s' is not numeric\n", host);
        exit(2);
    }
    server_count++;
}

static void parse(int argc, char **argv)
{
    static const struct option known[] = {
        {"clients", required_argument, NULL, 'c'}, {"rate", required_argument, NULL, 'r'},
        {"seconds", required_argument, NULL, 's'}, {"names", required_argument, NULL, 'n'},
        {"gaps", required_argument, NULL, 'g'},    {"until-first", no_argument, NULL, 'f'},
        {"etcd", no_argument, NULL, 'e'},          {NULL, 0, NULL, 0}};
    for (int option; (option = getopt_long(argc, argv, "", known, NULL)) != -1;) {
        switch (option) {
        case 'c': options.clients = (unsigned)atoi(optarg); break;
        case 'r': options.rate = atof(optarg); break;
        case 's': options.seconds = atof(optarg); break;
        case 'n': options.names = (unsigned)atoi(optarg); break;
        case 'g': options.gap_ns = (uint64_t)(atof(optarg) * 1e6); break;
        case 'f': options.until_first = true; break;
        case 'e': options.etcd = true; break;
        default: exit(2);
        }
    }
    for (int i = optind; i < argc; i++)
        add_server(argv[i]);
    if (server_count == 0 || options.clients == 0 || options.clients > CLIENTS_MAX ||
        options.names == 0) {
        fprintf(stderr, "usage: writers [OPTION...] HOST:PORT...\n");
        exit(2);
    }
}

int main(int argc, char **argv)
{
    parse(argc, argv);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, on_signal);
    setvbuf(stdout, NULL, _IOLBF, 0);
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    clients = calloc(options.clients, sizeof *clients);
    idle = calloc(options.clients, sizeof *idle);
    if (epoll_fd < 0 || clients == NULL || idle == NULL) die("begin");
    preferred = server_count;
    for (unsigned i = 0; i < options.clients; i++) {
        clients[i].fd = -1;
        make_idle(&clients[i]);
    }
    run();
    report();
    return 0;
}
