#include "tests/simulation/checks.h"
#include "tests/simulation/kernel_internal.h"

/* ---- messages */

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

/* When the lease expires, no fenced child may be alive. */
static void await_lease_end(struct kernel *kernel);

static void lease_ends(void *data)
{
    struct kernel *kernel = data;
    uint64_t now_ms = machine_boot_us(kernel->machine) / 1000;
    if (!kernel->warden->alive) return;
    if (now_ms >= kernel->lease_end_ms) checks_lease_ended(kernel->number);
    else if (world_now() >= kernel->lease_due) await_lease_end(kernel); /* its clock was slowed */
}

static void await_lease_end(struct kernel *kernel)
{
    kernel->lease_due = machine_when_boot(kernel->machine, kernel->lease_end_ms * 1000);
    world_at(kernel->lease_due, NULL, lease_ends, NULL, kernel);
}

static void note_message(struct kernel *kernel, const void *message)
{
    const struct warden_lease *lease = message;
    if (lease->header.kind == WARDEN_START) {
        const struct warden_start *start = message;
        const char *program = (const char *)(start + 1);
        kernel->starting_fence = start->ends_with_lease != 0;
        kernel->starting_missing = strcmp(program, "/no/such") == 0;
    } else if (lease->header.kind == WARDEN_LEASE && lease->end_ms > kernel->lease_end_ms) {
        kernel->lease_end_ms = lease->end_ms;
        checks_lease(kernel->number, lease->end_ms);
        await_lease_end(kernel);
    }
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
    note_message(kernel, buffer);
    g_bytes_unref(message);
    return (ssize_t)length;
}

static void deliver_to_warden(void *data)
{
    struct delivery *delivery = data;
    if (delivery->generation == delivery->kernel->messages)
        delivery->kernel->core->agent_readable();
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
    g_queue_clear_full(&kernel->to_warden, (GDestroyNotify)g_bytes_unref);
}
