/* object_pins.h — the objects that backups in progress still have to copy, and that collection
 * therefore spares. It does no I/O; any thread. Times are in milliseconds of clock_boot_ms.
 *
 * A pin belongs to a holder and to the index of its snapshot. Until it is told which objects that
 * needs, it covers all whose upload began before. It never covers a later one, and lapses
 * unless it is renewed. */
#ifndef BROOD_OBJECTS_OBJECT_PINS_H
#define BROOD_OBJECTS_OBJECT_PINS_H

#include <glib.h>
#include <stdint.h>

#define OBJECT_PINS_MAX 16
#define OBJECT_PIN_OWN_HOLDER 0 /* the server's automatic backup */
#define OBJECT_PIN_MS 20000     /* the longest that a client gets for one renewal */

struct object_pins;
struct object_pins *object_pins_new(void);
void object_pins_free(struct object_pins *pins);

/* Creates the holder's pin, or lets it last for `duration_ms` from now; 0 ends it. Another index
 * replaces it, except for LIMIT_INDEX, which stands for one that is not known yet. Returns false if
 * there are too many holders. */
bool object_pins_renew(struct object_pins *pins, uint64_t holder, uint64_t index,
                       uint64_t duration_ms, uint64_t now_ms);
/* Restricts the pin to `ids` (uint64_t, in any order), if it exists. Takes ownership of `ids`. */
void object_pins_narrow(struct object_pins *pins, uint64_t holder, uint64_t index, GArray *ids);

bool object_pins_cover(struct object_pins *pins, uint64_t id, uint64_t now_ms);
/* Whether a pin has ended or has been narrowed since the last call. */
bool object_pins_have_shrunk(struct object_pins *pins, uint64_t now_ms);

#endif
