/* line_diff.h — compares two texts line by line. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_LINE_DIFF_H
#define BROOD_MODEL_SPEC_LINE_DIFF_H

/* Returns the differences for g_free, as lines that are separated by newlines. Each begins with '-'
 * (removed), '+' (added), ' ' (context) or '@' (the position in `to` after omitted lines). A final
 * newline counts as the beginning of an empty line. The work is linear in the number of lines:
 * texts that have little in common are shown as replaced entirely. Returns NULL if a text has more
 * than 10,000 lines. */
char *line_diff(const char *from, const char *to);

#endif
