/* json.h — any message of the schema ↔ JSON, over protobuf-c's descriptors.
 *
 * In JSON a field has its own name and an enum value its name in lower case; a uint64 field named
 * `at` or ending in `_at` is an RFC 3339 UTC string with milliseconds; a repeated message whose
 * type's name ends in `Entry` is an object with sorted keys. `bytes` fields are not part of the
 * JSON, and the value of a secret is one. A JsonValue is written verbatim, and omitted when it is
 * not set. Pure; any thread. */
#ifndef BROOD_MODEL_JSON_JSON_H
#define BROOD_MODEL_JSON_JSON_H

#include "lib/model/fault.h"
#include "lib/model/json/json_text.h"
#include "lib/model/schema/spec.pb-c.h"
#include <cjson/cJSON.h>
#include <protobuf-c/protobuf-c.h>
#include <stddef.h>
#include <stdint.h>

/* Parses `size` bytes of UTF-8 JSON. Refuses: trailing bytes, deeper than LIMIT_JSON_DEPTH, a
 * repeated key in an object, invalid UTF-8, U+0000 in a string. Returns a tree for cJSON_Delete, or
 * NULL with `fault` set (FAULT_INVALID; field "" or where it is known). */
cJSON *json_parse(const char *text, size_t size, struct fault *fault);

/* The same, and calls json_set_source for every value. Lines count from `first_line`. */
cJSON *json_parse_source(const char *text, size_t size, int first_line, struct fault *fault);

/* Checks only the grammar of RFC 8259, for a value that is passed on as text: it may have any
 * depth, repeated keys, U+0000, and numbers of any length. `fault` may be NULL. */
bool json_check(const char *text, size_t size, struct fault *fault);

struct json_visitor {
    void *data;
    /* `key` is without its quotes, and its escapes are not decoded. */
    void (*member)(struct json_text key, struct json_text value, void *data);
    /* Follows the members of each object. Returning false fails the check. */
    bool (*end)(struct json_text object, void *data);
};
/* Like json_check for an object, or an array of one or more objects. Shows their members to the
 * visitor in the same pass, so it may have seen some before an error is found. */
bool json_check_objects(const char *text, size_t size, const struct json_visitor *visitor,
                        struct fault *fault);

/* Creates a message from a JSON object. `null` leaves a field unset. Refuses a wrong type, a number
 * with a fraction or out of the field's range, an unknown enum value (naming the known ones), an
 * unknown field (with a did-you-mean where a field's name is near), a required field that is
 * missing. `at` is the JSON Pointer of `object` itself ("" for a whole body), put before the faulty
 * field's path. The caller frees the message with message_free. */
ProtobufCMessage *json_decode(const ProtobufCMessageDescriptor *type, const cJSON *object,
                              const char *at, struct fault *fault);

/* json_parse, then json_decode. An empty body is taken as {}. */
ProtobufCMessage *json_decode_text(const ProtobufCMessageDescriptor *type, const char *text,
                                   size_t size, struct fault *fault);

/* The same for JSON from an agent, a server or a file, which may be of a later version: unknown
 * fields and enum values are ignored. Input from users is decoded strictly, so that they notice a
 * typo. */
ProtobufCMessage *json_decode_tolerant(const ProtobufCMessageDescriptor *type, const char *text,
                                       size_t size, struct fault *fault);

/* The value of an enum in a response that this version does not know. */
#define JSON_ENUM_UNKNOWN (-1)

/* Decodes a server's response for a client that only displays it. Unknown fields are ignored. An
 * enum with an unknown value becomes JSON_ENUM_UNKNOWN, even if it is required, so that it is not
 * mistaken for the default; its has_ flag stays false. A uint64 above 2^53 is approximated. */
void *json_decode_response(const ProtobufCMessageDescriptor *type, const cJSON *object,
                           struct fault *fault);

/* The whole message as a JSON object, fields in the schema's order: one that is not set shows its
 * default, or null where it has none; repeated fields show [] or {}. The caller deletes it. Never
 * NULL (GLib aborts when it runs out of memory). */
cJSON *json_encode(const ProtobufCMessage *message);

/* The same as compact text, for g_free. This is the fast path of every response: it builds no
 * tree. */
char *json_encode_text(const ProtobufCMessage *message, size_t *size);
/* The same, but a plain secret appears as its value: only for the node that runs the child. Nested
 * messages leave out their null and empty fields, which decodes to the same message in half the
 * time. */
char *json_encode_for_agent(const ProtobufCMessage *message, size_t *size);
/* Like json_encode_text, but a ChildSpec has only the few short fields that lists show. */
char *json_encode_summary(const ProtobufCMessage *message, size_t *size);

/* Like json_encode, but omits the fields that are not set. */
cJSON *json_encode_set_fields(const ProtobufCMessage *message);

/* A pointer to a JsonValue that borrows `size` bytes of valid JSON at `json`. It lives until the
 * end of the enclosing block. */
#define JSON_VALUE(json, size)                                                                     \
    (&(Brood__JsonValue){.base = PROTOBUF_C_MESSAGE_INIT(&brood__json_value__descriptor),          \
                         .text = {.len = (size), .data = (uint8_t *)(json)}})
/* A JsonValue that takes ownership of `json`, a string from g_malloc. Free it with message_free. */
Brood__JsonValue *json_value_new(char *json);

/* An enum value's name in JSON, such as "running"; NULL when the number is not in the enum. The
 * string is static. */
const char *json_enum_name(const ProtobufCEnumDescriptor *type, int value);

/* The reverse: the value with this name, or -1. No enum of the schema has a negative value. */
int json_enum_value(const ProtobufCEnumDescriptor *type, const char *name);

/* RFC 3339 UTC with milliseconds, such as "2026-01-31T12:00:00.000Z". `text` has at least 25
 * bytes. */
void json_format_time(uint64_t at_ms, char text[25]);

#endif
