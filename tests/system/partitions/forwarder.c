/* forwarder.c — forwards frames between two network devices, and delays, duplicates or reorders
 * them. It is for kernels without netem.
 *
 *   forwarder DEVICE DEVICE [delay=MS] [jitter=MS] [duplicate=PERCENT] [seed=N] [observer=N]
 *
 * Each frame waits for `delay` plus a random part of `jitter`, so frames can overtake each other.
 * ARP is not delayed, nor are the packets of the host whose address ends in the byte `observer`.
 * Nothing else may respond on either device. Frames keep their virtio header, which describes
 * pending checksum and segmentation offloads. */
#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define FRAME_MAX (sizeof(struct virtio_net_hdr) + 65536 + 64)
#define WAITING_MAX 8192 /* what comes beyond it is lost, as on a full wire */

struct frame {
    uint64_t due_ns;
    int target;
    size_t size;
    unsigned char *bytes;
};

static struct frame heap[WAITING_MAX]; /* the one that is due first is heap[0] */
static size_t waiting;

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void swap(size_t first, size_t second)
{
    struct frame kept = heap[first];
    heap[first] = heap[second];
    heap[second] = kept;
}

static void push(const struct frame *frame)
{
    if (waiting == WAITING_MAX) {
        free(frame->bytes);
        return;
    }
    heap[waiting++] = *frame;
    for (size_t at = waiting - 1; at > 0 && heap[at].due_ns < heap[(at - 1) / 2].due_ns;
         at = (at - 1) / 2)
        swap(at, (at - 1) / 2);
}

static void pop(void)
{
    heap[0] = heap[--waiting];
    for (size_t at = 0;;) {
        size_t least = at, left = 2 * at + 1;
        for (size_t below = left; below < left + 2 && below < waiting; below++)
            if (heap[below].due_ns < heap[least].due_ns) least = below;
        if (least == at) return;
        swap(at, least);
        at = least;
    }
}

static int fail(const char *what, const char *device)
{
    fprintf(stderr, "forwarder: %s %s: %s\n", what, device, strerror(errno));
    return -1;
}

static int open_device(const char *device)
{
    int on = 1, size = 8 << 20;
    struct sockaddr_ll place = {.sll_family = AF_PACKET,
                                .sll_protocol = htons(ETH_P_ALL),
                                .sll_ifindex = (int)if_nametoindex(device)};
    struct packet_mreq all = {.mr_ifindex = place.sll_ifindex, .mr_type = PACKET_MR_PROMISC};
    int device_socket = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (device_socket < 0 || place.sll_ifindex == 0) return fail("open", device);
    if (setsockopt(device_socket, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof on) != 0 ||
        setsockopt(device_socket, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof on) != 0 ||
        setsockopt(device_socket, SOL_PACKET, PACKET_ADD_MEMBERSHIP, &all, sizeof all) != 0 ||
        setsockopt(device_socket, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof size) != 0 ||
        bind(device_socket, (struct sockaddr *)&place, sizeof place) != 0) {
        return fail("prepare", device);
    }
    return device_socket;
}

static long option(int argc, char **argv, const char *name)
{
    size_t size = strlen(name);
    for (int i = 3; i < argc; i++)
        if (strncmp(argv[i], name, size) == 0 && argv[i][size] == '=')
            return strtol(argv[i] + size + 1, NULL, 10);
    return 0;
}

struct fault {
    uint64_t delay_ns, jitter_ns;
    long duplicate; /* of 100 */
    uint8_t observer;
};

static bool is_delayed(const unsigned char *bytes, size_t size, const struct fault *fault)
{
    struct __attribute__((packed)) {
        struct virtio_net_hdr offloads;
        struct ethhdr ethernet;
        struct iphdr ip;
    } headers;
    if (size < sizeof headers) return false;
    memcpy(&headers, bytes, sizeof headers);
    return headers.ethernet.h_proto == htons(ETH_P_IP) &&
           (uint8_t)ntohl(headers.ip.saddr) != fault->observer &&
           (uint8_t)ntohl(headers.ip.daddr) != fault->observer;
}

/* All that has come in at `source`. */
static void take(int source, int target, const struct fault *fault)
{
    static unsigned char bytes[FRAME_MAX];
    ssize_t size;
    while ((size = recv(source, bytes, sizeof bytes, 0)) > 0) {
        for (int copies = 1 + (random() % 100 < fault->duplicate); copies > 0; copies--) {
            uint64_t jitter = fault->jitter_ns > 0 ? (uint64_t)random() % fault->jitter_ns : 0;
            uint64_t delay = is_delayed(bytes, (size_t)size, fault) ? fault->delay_ns + jitter : 0;
            struct frame frame = {now_ns() + delay, target, (size_t)size, malloc((size_t)size)};
            if (frame.bytes == NULL) exit(1);
            memcpy(frame.bytes, bytes, (size_t)size);
            push(&frame);
        }
    }
}

static void send_due(void)
{
    while (waiting > 0 && heap[0].due_ns <= now_ns()) {
        /* A full or vanished device loses the frame, as wires do. */
        if (send(heap[0].target, heap[0].bytes, heap[0].size, 0) < 0 && errno != ENOBUFS &&
            errno != EAGAIN)
            fprintf(stderr, "forwarder: send %zu bytes: %s\n", heap[0].size, strerror(errno));
        free(heap[0].bytes);
        pop();
    }
}

int main(int argc, char **argv)
{
    if (argc < 3) {
        fprintf(stderr, "usage: forwarder DEVICE DEVICE [delay=MS] [jitter=MS] [duplicate=PERCENT] "
                        "[seed=N] [observer=N]\n");
        return 2;
    }
    struct fault fault = {(uint64_t)option(argc, argv, "delay") * 1000000u,
                          (uint64_t)option(argc, argv, "jitter") * 1000000u,
                          option(argc, argv, "duplicate"), (uint8_t)option(argc, argv, "observer")};
    srandom((unsigned)option(argc, argv, "seed"));
    int ends[2] = {open_device(argv[1]), open_device(argv[2])};
    if (ends[0] < 0 || ends[1] < 0) return 1;
    struct pollfd polled[2] = {{.fd = ends[0], .events = POLLIN},
                               {.fd = ends[1], .events = POLLIN}};
    for (;;) {
        struct timespec wait = {1, 0};
        if (waiting > 0) {
            uint64_t now = now_ns();
            uint64_t left = heap[0].due_ns > now ? heap[0].due_ns - now : 0;
            wait = (struct timespec){(time_t)(left / 1000000000u), (long)(left % 1000000000u)};
        }
        ppoll(polled, 2, &wait, NULL);
        take(ends[0], ends[1], &fault);
        take(ends[1], ends[0], &fault);
        send_due();
    }
}
