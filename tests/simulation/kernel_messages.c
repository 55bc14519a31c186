#include "lib/model/limits.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/kernel_internal.h"

#define KILL_BUDGET (500 * MILLISECOND)
#define UNREAD_LEASES_MAX 48 /* about what fits into a socket */

/* ---- messages to the agent */

struct delivery {
    struct kernel *kernel;
    unsigned generation;
    GBytes *message;
};

static void delivery_free(void *data)
{
    struct delivery *delivery = data;
    g_bytes_unref(delivery->message);
    g_free(delivery);
}

static void deliver_to_agent(void *data)
{
    struct delivery *delivery = data;
    struct kernel *kernel = delivery->kernel;
    if (delivery->generation == kernel->messages && kernel->on_message != NULL) {
        size_t size;
        const void *message = g_bytes_get_data(delivery->message, &size);
        kernel->on_message(kernel->on_message_data, message, size);
    }
    delivery_free(delivery);
}

void kernel_send(void *data, const void *message, size_t size)
{
    struct kernel *kernel = data;
    struct delivery *delivery = g_new(struct delivery, 1);
    *delivery = (struct delivery){kernel, kernel->messages, g_bytes_new(message, size)};
    world_in(60, kernel->agent, deliver_to_agent, delivery_free, delivery);
}

/* ---- the lease */

uint64_t kernel_lease_end_ms(const struct kernel *kernel)
{
    return kernel->warden->alive ? kernel->core->lease()->end_ms : 0;
}

static void await_lease_end(struct kernel *kernel);

/* When the lease expires, no fenced child may be alive. */
static void lease_ends(void *data)
{
    struct kernel *kernel = data;
    if (kernel_lease_end_ms(kernel) == 0) return;
    if (machine_boot_us(kernel->machine) / 1000 < kernel_lease_end_ms(kernel)) {
        await_lease_end(kernel); /* it was extended, or its clock was slowed */
        return;
    }
    checks_lease_ended(kernel->number, kernel->core->lease()->fence_suspended != 0);
    kernel_crash_unfenced(kernel);
}

static void await_lease_end(struct kernel *kernel)
{
    moment due = machine_when_boot(kernel->machine, kernel_lease_end_ms(kernel) * 1000);
    due = MAX(due, kernel->late_fence_due);
    if (kernel->lease_due > world_now() && kernel->lease_due <= due) return;
    kernel->lease_due = due;
    world_at(kernel->lease_due, NULL, lease_ends, NULL, kernel);
}

/* A paused warden may read a shorter lease after its end, and needs time to kill. The leader still
 * assumes the former lease, so that one's end remains binding. */
static void allow_late_fence(struct kernel *kernel, uint64_t former_end_ms)
{
    uint64_t end_ms = kernel_lease_end_ms(kernel);
    if (end_ms >= former_end_ms || machine_boot_us(kernel->machine) / 1000 < end_ms) return;
    kernel->late_fence_due =
        MIN(world_now() + KILL_BUDGET, machine_when_boot(kernel->machine, former_end_ms * 1000));
}

void kernel_deliver_leases(struct kernel *kernel)
{
    if (kernel->leases.length == 0) return;
    uint64_t former_end_ms = kernel_lease_end_ms(kernel);
    bool was_suspended = kernel->core->lease()->fence_suspended;
    while (kernel->leases.length > 0) {
        g_autofree struct warden_lease *lease = g_queue_pop_head(&kernel->leases);
        kernel->core->set_lease(lease);
    }
    if (was_suspended && !kernel->core->lease()->fence_suspended) {
        coverage_count(COVERED_FENCE_RESUMED);
        former_end_ms = machine_boot_us(kernel->machine) / 1000 + LIMIT_LEASE_MAX_MS; /* no end */
    }
    allow_late_fence(kernel, former_end_ms);
    await_lease_end(kernel);
}

static void on_lease_readable(void *kernel)
{
    kernel_deliver_leases(kernel);
}

bool kernel_send_lease(struct kernel *kernel, const struct warden_lease *lease)
{
    if (kernel->leases.length >= UNREAD_LEASES_MAX) return false;
    g_queue_push_tail(&kernel->leases, g_memdup2(lease, sizeof *lease));
    world_in(60, kernel->warden, on_lease_readable, NULL, kernel);
    return true;
}

unsigned kernel_unread_leases(const struct kernel *kernel)
{
    return kernel->leases.length;
}

/* ---- messages to the warden */

static void record_message(struct kernel *kernel, const void *message)
{
    const struct warden_start *start = message;
    if (((const struct warden_header *)message)->kind != WARDEN_START) return;
    kernel->starting_fence = start->ends_with_lease;
    kernel->starting_missing = strcmp((const char *)(start + 1), "/no/such") == 0;
}

ssize_t kernel_receive(void *data, void *buffer, size_t size)
{
    struct kernel *kernel = data;
    GBytes *message = g_queue_pop_head(&kernel->to_warden);
    if (message == NULL) return 0;
    size_t length;
    const void *bytes = g_bytes_get_data(message, &length);
    g_assert(length <= size);
    memcpy(buffer, bytes, length);
    record_message(kernel, buffer);
    g_bytes_unref(message);
    return (ssize_t)length;
}

static void deliver_to_warden(void *data)
{
    struct delivery *delivery = data;
    struct kernel *kernel = delivery->kernel;
    if (delivery->generation == kernel->messages) {
        uint64_t end_ms = kernel_lease_end_ms(kernel);
        kernel->core->agent_readable();
        if (kernel_lease_end_ms(kernel) != end_ms) await_lease_end(kernel); /* it was restored */
    }
    g_free(delivery);
}

void kernel_send_to_warden(struct kernel *kernel, const void *message, size_t size)
{
    struct delivery *delivery = g_new0(struct delivery, 1);
    g_queue_push_tail(&kernel->to_warden, g_bytes_new(message, size));
    *delivery = (struct delivery){kernel, kernel->messages, NULL};
    world_in(60, kernel->warden, deliver_to_warden, g_free, delivery);
}

unsigned kernel_unread_by_warden(const struct kernel *kernel)
{
    return kernel->to_warden.length;
}

void kernel_on_agent_message(struct kernel *kernel,
                             void (*on_message)(void *data, const void *message, size_t size),
                             void *data)
{
    kernel->on_message = on_message;
    kernel->on_message_data = data;
}

void kernel_forget_messages(struct kernel *kernel)
{
    kernel->messages++;
    g_queue_clear_full(&kernel->leases, g_free);
    g_queue_clear_full(&kernel->to_warden, (GDestroyNotify)g_bytes_unref);
}
