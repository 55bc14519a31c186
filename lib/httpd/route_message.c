#include "lib/httpd/route_message.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include <string.h>

void route_message_send(struct link *link, const Brood__RouteMessage *message)
{
    size_t size = 0;
    g_autofree char *text = json_encode_text(&message->base, &size);
    call_link_send(link, &(struct link_frame){.kind = FRAME_ROUTE, .body = {text, size}});
}

void route_message_send_name(struct link *link, Brood__RouteMessage__Kind kind, const char *name)
{
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = kind;
    message.name = (char *)name;
    route_message_send(link, &message);
}

Brood__RouteMessage *route_message_decode(const struct link_frame *frame)
{
    if (frame->kind != FRAME_ROUTE || frame->body.size == 0) return NULL;
    message_autofree Brood__RouteMessage *message = (Brood__RouteMessage *)json_decode_tolerant(
        &brood__route_message__descriptor, frame->body.text, frame->body.size, NULL);
    if (message == NULL) return NULL;
    if (strlen(message->name) > LIMIT_CHILD_NAME_SIZE) return NULL;
    return g_steal_pointer(&message);
}
