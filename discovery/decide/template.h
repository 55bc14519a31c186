/* template.h — a text with a part for each member of a group, or for each service
 * (docs/guides/discovery.md). Pure. */
#ifndef BROOD_DISCOVERY_DECIDE_TEMPLATE_H
#define BROOD_DISCOVERY_DECIDE_TEMPLATE_H

#include "discovery/decide/members.h"

struct text_template;
/* NULL with an error that names the line. */
struct text_template *template_new(const char *text, size_t size, GError **error);
/* Accepts NULL. */
void template_free(struct text_template *parsed);

enum template_outcome {
    TEMPLATE_RENDERED,
    TEMPLATE_WAITS,    /* some members are not known yet */
    TEMPLATE_DENIED,   /* some may not be read */
    TEMPLATE_TOO_MANY, /* it needs more than LIMIT_WATCHES names, groups and services */
};
/* Appends to `text`, which is only of use if all was rendered. A member that lacks a value, or has
 * one that could change the meaning of the file, is left out with a line in `notes`. A name or
 * group that does not exist gets a line too. */
enum template_outcome template_render(const struct text_template *parsed,
                                      const struct members_source *source, GString *text,
                                      GString *notes);

#endif
