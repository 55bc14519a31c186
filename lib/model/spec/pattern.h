/* pattern.h — regular expressions that the state machine may evaluate. Pure; any thread.
 *
 * All servers must reach the same result in bounded time, even for a hostile pattern. PCRE and
 * regcomp do not guarantee this: their syntax and limits depend on the version or the locale.
 *
 * A pattern is printable ASCII, and must match the whole text. It may use literals, `.`, classes
 * such as `[a-z]` and `[^/]`, `\d`, `\w`, escaped punctuation, groups, `|`, `^`, `$`, `?`, `*`,
 * `+`, `{n}`, `{n,}` and `{n,m}`. Characters outside ASCII match only `.` and negated classes. */
#ifndef BROOD_MODEL_SPEC_PATTERN_H
#define BROOD_MODEL_SPEC_PATTERN_H

/* Returns NULL if the pattern is valid, and otherwise the reason as a static string. */
const char *pattern_check(const char *pattern);

/* Returns whether the pattern is valid and matches all of `text`, which must be valid UTF-8. The
 * time is linear in the length of the text. */
bool pattern_matches(const char *pattern, const char *text);

#endif
