/* message_check.h — validates an unpacked message: protobuf accepts any number for an enum, and
 * lets any optional field be missing. Pure; any thread. */
#ifndef BROOD_MODEL_MESSAGE_CHECK_H
#define BROOD_MODEL_MESSAGE_CHECK_H

#include "lib/model/fault.h"
#include <protobuf-c/protobuf-c.h>

/* True when, in the message and all within it, each enum has a value of this version's schema and
 * each field `name` is set. Otherwise false, with FAULT_INVALID and the field. */
bool message_check(const ProtobufCMessage *message, struct fault *fault);

#endif
