/* message_check.h — can a message that was unpacked from bytes be worked with? protobuf itself
 * takes any number for an enum, and leaves out any optional field; what has come as JSON and was
 * checked is whole. Pure; any thread. */
#ifndef BROOD_MODEL_MESSAGE_CHECK_H
#define BROOD_MODEL_MESSAGE_CHECK_H

#include "model/fault.h"
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

/* True when, in the message and all within it, each enum has a value of this version's schema and
 * each field `name` is set. Otherwise false, with FAULT_INVALID and the field. */
bool message_check(const ProtobufCMessage *message, struct fault *fault);

#endif
