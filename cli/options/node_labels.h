/* node_labels.h — validates the values of a node's --label option. Pure. */
#ifndef BROOD_CLI_OPTIONS_NODE_LABELS_H
#define BROOD_CLI_OPTIONS_NODE_LABELS_H

#include <glib.h>

/* `labels` is a NULL-terminated array of KEY=VALUE, or NULL. `node` is the node's name.
 * errors  ERROR_INVALID, with a message that names the option */
bool node_labels_check(char *const *labels, const char *node, GError **error);

#endif
