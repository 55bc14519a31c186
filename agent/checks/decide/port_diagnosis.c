#include "agent/checks/decide/port_diagnosis.h"
#include "lib/base/each.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec_checks.h"

#define PORTS_NAMED_MAX 4

static const char *label_of(const Brood__ChildStatus *status, uint32_t port)
{
    EACH_REPEATED (const Brood__PortEntry, entry, status, ports)
        if (entry->value == port) return entry->key;
    return NULL;
}

/* As it is written in a manifest. */
static char *variable_of(const Brood__ChildSpec *spec, const char *label)
{
    if (expose_has_port(spec, label)) return g_strdup("$PORT");
    g_autofree char *name = expansion_port_name(label);
    return g_strdup_printf("${%s}", name);
}

/* Keys would compete for a fixed port of the node. */
static bool may_fix_port(const Brood__ChildSpec *spec, const char *label)
{
    return !spec_is_key(spec) || spec_port_is_private(spec, label);
}

static char *describe_other_ports(const Brood__ChildSpec *spec, const char *label,
                                  const GArray *others)
{
    GString *text = g_string_new(NULL);
    g_string_printf(text, EXPOSE_WRONG_PORT "%s", others->len > 1 ? "s" : "");
    for (guint i = 0; i < MIN(others->len, PORTS_NAMED_MAX); i++)
        g_string_append_printf(text, "%s %u", i > 0 ? "," : "", g_array_index(others, uint16_t, i));
    g_string_append(text, others->len > PORTS_NAMED_MAX ? " and others instead" : " instead");
    if (label == NULL) return g_string_free(text, FALSE);

    g_autofree char *variable = variable_of(spec, label);
    g_string_append_printf(text, "; make it listen on %s", variable);
    if (may_fix_port(spec, label))
        g_string_append_printf(text, ", or set 'ports: {%s: %u}'", label,
                               g_array_index(others, uint16_t, 0));
    return g_string_free(text, FALSE);
}

char *port_diagnosis_describe(const Brood__ChildSpec *spec, const Brood__ChildStatus *status,
                              uint32_t port, const GArray *listening)
{
    const char *label = label_of(status, port);
    g_autoptr(GArray) others = g_array_new(FALSE, FALSE, sizeof(uint16_t));
    EACH_ELEMENT (const uint16_t, number, listening) {
        if (*number == port)
            return g_strdup_printf("the program listens on this port at another address; use %s",
                                   label == NULL || spec_port_is_local(spec, label)
                                       ? "127.0.0.1"
                                       : "${BROOD_ADDRESS}");
        if (label_of(status, *number) == NULL) g_array_append_val(others, *number);
    }
    if (others->len > 0) return describe_other_ports(spec, label, others);
    const char *state = listening->len > 0 ? "the program listens only on its other ports"
                                           : "the program is not listening on any port";
    if (label == NULL) return g_strdup(state);
    g_autofree char *variable = variable_of(spec, label);
    return g_strdup_printf("%s; it must listen on %s", state, variable);
}
