/* message.h — what protobuf-c lacks for a message of any type. Pure; any thread. */
#ifndef BROOD_BASE_MESSAGE_H
#define BROOD_BASE_MESSAGE_H

#include "lib/base/each.h"
#include <protobuf-c/protobuf-c.h>

/* A message with its defaults. It owns what is put into it; the caller frees it. */
void *message_new(const ProtobufCMessageDescriptor *descriptor);
/* A deep copy of the fields that packing would write. The caller frees it. */
void *message_copy(const ProtobufCMessage *message);
/* Like protobuf_c_message_unpack, for bytes that may be damaged. Also returns NULL if an unknown
 * field has an invalid number, because such a message could not be stored. */
void *message_unpack(const ProtobufCMessageDescriptor *descriptor, ProtobufCAllocator *allocator,
                     size_t size, const uint8_t *bytes);
/* Frees a message that is new, copied, unpacked or decoded, and all that it owns. Accepts NULL. */
void message_free(void *message);
/* Returns the packed message (`*size` bytes), never NULL; the caller frees it with g_free. */
uint8_t *message_pack(const ProtobufCMessage *message, size_t *size);
/* Whether two messages of the same type pack to the same bytes. A field that is set to its default
 * differs from an unset one. */
bool message_equal(const ProtobufCMessage *a, const ProtobufCMessage *b);

/* Sets each field of `to` that `from`, a message of another type, has with the same name and type.
 * The copy is shallow: `to` must not be freed, nor outlive `from`. */
void message_borrow_fields(ProtobufCMessage *to, const ProtobufCMessage *from);
/* Sorts an array of messages by their first field, a string. Equal ones keep their order. */
void message_sort_entries(void *entries, size_t count);
/* Bytes of one value of the field in its message, or in its array. */
size_t message_value_size(const ProtobufCFieldDescriptor *field);

/* Replaces a g_malloc'ed string with a copy of `value`, which may be NULL or part of it. */
void string_set(char **string, const char *value);

/* Sets an optional number, bool or enum together with its has_ flag. */
#define MESSAGE_SET(message, field, value)                                                         \
    ((message)->has_##field = true, (message)->field = (value))

/* Appends to a repeated field that the message owns. Takes ownership of `value`, which must not
 * depend on that field. */
#define MESSAGE_APPEND(message, field, value)                                                      \
    ((message)->field =                                                                            \
         g_realloc_n((message)->field, (message)->n_##field + 1, sizeof *(message)->field),        \
     (message)->field[(message)->n_##field++] = (value))
/* Lets a repeated field borrow the field of the same name of `from`, or the items of a GPtrArray.
 */
#define MESSAGE_BORROW(message, field, from)                                                       \
    ((message)->n_##field = (from)->n_##field, (message)->field = (from)->field)
#define MESSAGE_BORROW_ARRAY(message, field, array)                                                \
    ((message)->n_##field = (array)->len, (message)->field = (void *)(array)->pdata)

/* As g_autofree, for a local pointer to a message. */
#define message_autofree __attribute__((cleanup(message_cleanup)))
void message_cleanup(void *variable);

#endif
