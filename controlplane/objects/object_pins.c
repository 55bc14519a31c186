#include "controlplane/objects/object_pins.h"
#include "controlplane/objects/object_batch.h"
#include "lib/base/each.h"
#include "lib/base/lock_scope.h"
#include "lib/model/saved_files.h"

struct pin {
    uint64_t holder, index;
    uint64_t until_ms; /* 0: the slot is free */
    GArray *ids;       /* sorted; NULL: they are not known */
};

struct object_pins {
    GMutex mutex;
    struct pin slots[OBJECT_PINS_MAX];
    bool have_shrunk;
};

struct object_pins *object_pins_new(void)
{
    struct object_pins *pins = g_new0(struct object_pins, 1);
    g_mutex_init(&pins->mutex);
    return pins;
}

static void end_pin(struct object_pins *pins, struct pin *pin)
{
    pins->have_shrunk |= pin->until_ms != 0;
    g_clear_pointer(&pin->ids, g_array_unref);
    pin->until_ms = 0;
}

static void end_lapsed(struct object_pins *pins, uint64_t now_ms)
{
    EACH_IN (struct pin, pin, pins->slots, OBJECT_PINS_MAX)
        if (pin->until_ms <= now_ms) end_pin(pins, pin);
}

void object_pins_free(struct object_pins *pins)
{
    end_lapsed(pins, UINT64_MAX);
    g_mutex_clear(&pins->mutex);
    g_free(pins);
}

bool object_pins_renew(struct object_pins *pins, uint64_t holder, uint64_t index,
                       uint64_t duration_ms, uint64_t now_ms)
{
    struct pin *slot = NULL;
    LOCK_SCOPE(&pins->mutex);
    end_lapsed(pins, now_ms);
    EACH_IN (struct pin, pin, pins->slots, OBJECT_PINS_MAX)
        if (pin->until_ms != 0 ? pin->holder == holder : slot == NULL) slot = pin;
    if (slot == NULL) return duration_ms == 0;
    if (index == LIMIT_INDEX && slot->until_ms != 0) index = slot->index;
    if (slot->index != index || duration_ms == 0) end_pin(pins, slot);
    if (duration_ms != 0) *slot = (struct pin){holder, index, now_ms + duration_ms, slot->ids};
    return true;
}

void object_pins_narrow(struct object_pins *pins, uint64_t holder, uint64_t index, GArray *ids)
{
    g_autoptr(GArray) owned = ids;
    object_ids_sort(owned);
    LOCK_SCOPE(&pins->mutex);
    EACH_IN (struct pin, pin, pins->slots, OBJECT_PINS_MAX) {
        if (pin->until_ms == 0 || pin->holder != holder || pin->index != index) continue;
        if (pin->ids == NULL) pin->ids = g_array_ref(owned);
        pins->have_shrunk = true;
    }
}

bool object_pins_cover(struct object_pins *pins, uint64_t id, uint64_t now_ms)
{
    LOCK_SCOPE(&pins->mutex);
    EACH_IN (const struct pin, pin, pins->slots, OBJECT_PINS_MAX) {
        if (pin->until_ms <= now_ms) continue;
        if (pin->ids != NULL ? object_ids_contain(pin->ids, id)
                             : id >> OBJECT_INDEX_SHIFT < pin->index)
            return true;
    }
    return false;
}

bool object_pins_have_shrunk(struct object_pins *pins, uint64_t now_ms)
{
    LOCK_SCOPE(&pins->mutex);
    end_lapsed(pins, now_ms);
    bool have_shrunk = pins->have_shrunk;
    pins->have_shrunk = false;
    return have_shrunk;
}
