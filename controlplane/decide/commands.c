#include "controlplane/decide/commands.h"
#include "lib/base/message.h"

Brood__Command *commands_add(GPtrArray *commands, Brood__Command__KindCase kind)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&brood__command__descriptor, kind);
    g_assert(field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = kind;
    G_STRUCT_MEMBER(void *, command, field->offset) = message_new(field->descriptor);
    g_ptr_array_add(commands, command);
    return command;
}

Brood__NodeChange *commands_add_node_change(GPtrArray *commands, const struct node_record *node,
                                            Brood__NodeChange__Kind kind, char *reason)
{
    Brood__NodeChange *change =
        commands_add(commands, BROOD__COMMAND__KIND_NODE_CHANGE)->node_change;
    change->name = g_strdup(node->name);
    change->kind = kind;
    MESSAGE_SET(change, session, node->session);
    change->reason = reason;
    return change;
}
