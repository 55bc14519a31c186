#include "tests/simulation/world.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define TAIL_LINES 60

struct event {
    struct process *owner;
    unsigned life;
    bool timer;
    void (*fire)(void *data);
    void (*discard)(void *data);
    void *data;
};

struct entry {
    moment at;
    struct event *event;
};

static struct {
    uint64_t seed, streams[RANDOM_STREAMS];
    bool has_state_paths;
    moment now;
    uint64_t fired;
    struct entry *queue; /* sorted, the soonest last */
    size_t queued, queue_room;
    struct process *current;
    char *failure;
} world;

static struct {
    bool shown, off;
    uint64_t digest;
    char *tail[TAIL_LINES];
    unsigned next;
} told;

/* ---- randomness */

static uint64_t mix(uint64_t value) /* splitmix64 */
{
    value += 0x9e3779b97f4a7c15u;
    value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9u;
    value = (value ^ (value >> 27)) * 0x94d049bb133111ebu;
    return value ^ (value >> 31);
}

uint64_t random_below(enum random_stream stream, uint64_t limit)
{
    world.streams[stream] += 0x9e3779b97f4a7c15u;
    return mix(world.streams[stream]) % limit;
}

uint64_t random_between(enum random_stream stream, uint64_t low, uint64_t high)
{
    return low + random_below(stream, high - low + 1);
}

bool random_happens(enum random_stream stream, unsigned per_mille)
{
    return random_below(stream, 1000) < per_mille;
}

uint64_t random_of(const char *words)
{
    uint64_t value = world.seed;
    for (; *words != '\0'; words++)
        value = (value ^ (uint8_t)*words) * 1099511628211u;
    return mix(value);
}

/* ---- clocks */

static uint64_t elapsed_us(const struct machine *machine)
{
    uint64_t true_us = world.now - machine->since;
    return true_us + (uint64_t)((int64_t)true_us * machine->rate_ppm / 1000000);
}

void machine_begin(struct machine *machine, const char *name, uint64_t boot_us)
{
    if (name != machine->name) g_strlcpy(machine->name, name, sizeof machine->name);
    machine->since = world.now;
    machine->boot_us = boot_us;
    machine->slept_us = 0;
    machine->suspended = machine->off = false;
}

uint64_t machine_boot_us(const struct machine *machine)
{
    return machine->boot_us + elapsed_us(machine);
}

uint64_t machine_monotonic_us(const struct machine *machine)
{
    return machine_boot_us(machine) - machine->slept_us;
}

moment machine_when_boot(const struct machine *machine, uint64_t boot_us)
{
    uint64_t now_us = machine_boot_us(machine);
    if (boot_us <= now_us) return world.now;
    uint64_t local_us = boot_us - now_us;
    uint64_t true_us = local_us * 1000000 / (uint64_t)(1000000 + machine->rate_ppm);
    return world.now + true_us + 2; /* rounded up: never before the clock shows it */
}

moment machine_when_monotonic(const struct machine *machine, uint64_t monotonic_us)
{
    return machine_when_boot(machine, monotonic_us + machine->slept_us);
}

void machine_set_rate(struct machine *machine, int64_t rate_ppm)
{
    machine->boot_us = machine_boot_us(machine);
    machine->since = world.now;
    machine->rate_ppm = rate_ppm;
}

/* ---- processes */

static void event_drop(struct event *event)
{
    if (event->discard != NULL) event->discard(event->data);
    g_free(event);
}

void process_begin(struct process *process, struct machine *machine, const char *name)
{
    process->machine = machine;
    process->name = name;
    process->life += 1;
    process->alive = true;
    process->runs_since = world.now;
    process->stopped = false;
}

void process_end(struct process *process)
{
    struct event *event;
    process->alive = false;
    process->stopped = false;
    process->life += 1;
    while ((event = g_queue_pop_head(&process->deferred)) != NULL)
        event_drop(event);
}

bool process_runs(const struct process *process)
{
    return process->alive && !process->stopped && !process->machine->suspended;
}

bool process_has_run_since(const struct process *process, moment since)
{
    return process_runs(process) && process->runs_since <= since;
}

void process_stop(struct process *process)
{
    process->stopped = true;
}

void process_continue(struct process *process)
{
    process->stopped = false;
    process_wake(process);
}

/* ---- the queue */

/* Most events are due before all but a few others, so this is faster than a heap. */
static void enqueue(moment at, struct event *event)
{
    if (world.queued == world.queue_room) {
        world.queue_room = 2 * world.queue_room + 64;
        world.queue = g_renew(struct entry, world.queue, world.queue_room);
    }
    struct entry added = {MAX(at, world.now), event}, *queue = world.queue;
    size_t place = world.queued++;
    for (; place > 0 && queue[place - 1].at <= added.at; place--)
        queue[place] = queue[place - 1];
    queue[place] = added;
}

void process_wake(struct process *process)
{
    if (!process_runs(process)) return;
    process->runs_since = world.now;
    for (int timers = 0; timers < 2; timers++) {
        for (GList *at = process->deferred.head; at != NULL; at = at->next) {
            struct event *event = at->data;
            if (event->timer == timers) enqueue(world.now, event);
        }
    }
    g_queue_clear(&process->deferred);
}

static struct event *event_new(struct process *owner, void (*fire)(void *data),
                               void (*discard)(void *data), void *data)
{
    struct event *event = g_new(struct event, 1);
    event->timer = false;
    event->owner = owner;
    event->life = owner != NULL ? owner->life : 0;
    event->fire = fire;
    event->discard = discard;
    event->data = data;
    return event;
}

void world_at(moment at, struct process *owner, void (*fire)(void *data),
              void (*discard)(void *data), void *data)
{
    enqueue(at, event_new(owner, fire, discard, data));
}

void world_timer_at(moment at, struct process *owner, void (*fire)(void *data),
                    void (*discard)(void *data), void *data)
{
    struct event *event = event_new(owner, fire, discard, data);
    event->timer = true;
    enqueue(at, event);
}

void world_in(moment delay, struct process *owner, void (*fire)(void *data),
              void (*discard)(void *data), void *data)
{
    world_at(world.now + delay, owner, fire, discard, data);
}

void world_as(struct process *process, void (*work)(void *data), void *data)
{
    struct process *former = world.current;
    world.current = process;
    work(data);
    world.current = former;
}

static void fire(struct event *event)
{
    struct process *owner = event->owner;
    if (owner != NULL && (owner->life != event->life || !owner->alive)) {
        event_drop(event);
        return;
    }
    if (owner != NULL && !process_runs(owner)) {
        g_queue_push_tail(&owner->deferred, event);
        return;
    }
    world.fired++;
    world_as(owner, event->fire, event->data);
    g_free(event);
}

bool world_step(moment until)
{
    if (world.queued == 0 || world.queue[world.queued - 1].at > until) {
        world.now = MAX(world.now, until);
        return false;
    }
    struct entry next = world.queue[--world.queued];
    world.now = MAX(world.now, next.at);
    fire(next.event);
    return true;
}

uint64_t world_events(void)
{
    return world.fired;
}

/* ---- the whole */

void world_open(uint64_t seed)
{
    memset(&world, 0, sizeof world);
    world.seed = mix(seed);
    world.has_state_paths = seed % 7 == 6;
    for (unsigned i = 0; i < RANDOM_STREAMS; i++)
        world.streams[i] = mix(world.seed + i);
}

void world_close(void)
{
    while (world.queued > 0)
        event_drop(world.queue[--world.queued].event);
    g_free(world.queue);
    g_free(world.failure);
    memset(&world, 0, sizeof world);
}

moment world_now(void)
{
    return world.now;
}

bool world_has_state_paths(void)
{
    return world.has_state_paths;
}

bool world_has_artifacts(void)
{
    return world.seed % 1000 >= 600 && world.seed % 1000 < 900;
}

uint64_t world_seed(void)
{
    return world.seed;
}

struct process *world_current(void)
{
    return world.current;
}

/* ---- telling */

void trace_open(bool shown)
{
    for (unsigned i = 0; i < TAIL_LINES; i++)
        g_clear_pointer(&told.tail[i], g_free);
    told.shown = shown;
    told.digest = 14695981039346656037u;
    told.next = 0;
}

void trace_turn_off(void)
{
    told.off = true;
}

bool trace_is_shown(void)
{
    return told.shown;
}

void trace(const char *format, ...)
{
    va_list arguments;
    if (told.off) return;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    char *line = g_strdup_printf("%10.3f %-8s %s", (double)world.now / 1e6,
                                 world.current != NULL ? world.current->name : "", text);
    for (const char *at = line; *at != '\0'; at++)
        told.digest = (told.digest ^ (uint8_t)*at) * 1099511628211u;
    if (told.shown) puts(line);
    g_free(told.tail[told.next % TAIL_LINES]);
    told.tail[told.next++ % TAIL_LINES] = line;
}

uint64_t trace_digest(void)
{
    return told.digest;
}

char *trace_tail(void)
{
    GString *text = g_string_new(NULL);
    for (unsigned i = 0; i < TAIL_LINES; i++) {
        const char *line = told.tail[(told.next + i) % TAIL_LINES];
        if (line != NULL) g_string_append_printf(text, "%s\n", line);
    }
    return g_string_free(text, FALSE);
}

void world_fail(const char *format, ...)
{
    va_list arguments;
    if (world.failure != NULL) return; /* later failures are consequences of the first */
    va_start(arguments, format);
    world.failure = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    trace("BROKEN: %s", world.failure);
}

const char *world_failure(void)
{
    return world.failure;
}
