/* constraint.h — a node's labels, and placement constraints on them. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_CONSTRAINT_H
#define BROOD_MODEL_SPEC_CONSTRAINT_H

#include "lib/model/fault.h"
#include "lib/model/schema/spec.pb-c.h"

/* One constraint of placement.require, such as `zone == a` or `cores >= 8`. Values are ordered as
 * numbers (-1 < 2.5 < 10), or as versions if one of them has two or more dots (1.9.2 < 1.10) or a
 * leading 'v' (v6.1 < 6.10). Other values are not comparable, and such a constraint is not met.
 * Equality compares the text. */
enum constraint_kind {
    CONSTRAINT_EQUAL,
    CONSTRAINT_NOT_EQUAL,
    CONSTRAINT_PRESENT,
    CONSTRAINT_ABSENT,
    CONSTRAINT_LESS,
    CONSTRAINT_AT_MOST,
    CONSTRAINT_MORE,
    CONSTRAINT_AT_LEAST,
    CONSTRAINT_IN, /* one of a list: `value` is "a, b" */
};
#define CONSTRAINT_FORMS                                                                           \
    "'label == value' (also with !=, <, <=, > or >=), 'label in (a, b)', 'label' and '!label'"
/* In a constraint, this label stands for the name of the node, whatever labels the node has. */
#define LABEL_NODE "node"
/* The platform labels. An agent reports them at each registration, and nobody else sets them. */
#define LABEL_ARCH "arch"
#define LABEL_OS "os"
/* The state gives this label, with the value "true", to the nodes of machines that are servers. */
#define LABEL_SERVER "server"
struct constraint {
    enum constraint_kind kind;
    char label[64];
    char value[256];
};
bool constraint_parse(const char *text, struct constraint *constraint);
/* Whether `key` is a valid label key, which a constraint can refer to. */
bool label_is_valid(const char *key);
/* Whether `key` is LABEL_ARCH, LABEL_OS or LABEL_SERVER, which nobody can choose. */
bool label_is_automatic(const char *key);
/* The value of LABEL_ARCH for the output of `uname -m`: the name that container images use, such as
 * "amd64". Returns a static string, or `machine` itself. */
const char *label_arch_of(const char *machine);
/* Validates the labels of the node `node`: their number, keys and lengths, and that LABEL_NODE
 * names no other node. The fault's field is "/labels/KEY". */
bool labels_check(const char *node, Brood__StringEntry *const *labels, size_t count,
                  struct fault *fault);
/* Does it hold for the node with this name and these labels? */
bool constraint_holds(const struct constraint *constraint, const char *node,
                      Brood__StringEntry *const *labels, size_t count);
/* Validates a node's weight. The fault's field is "/weight". */
bool weight_check(uint32_t weight, struct fault *fault);

#endif
