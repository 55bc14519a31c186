/* command_text.h — a command that is written as one string (docs/reference/environment.md). Pure;
 * any thread. */
#ifndef BROOD_MODEL_SPEC_COMMAND_TEXT_H
#define BROOD_MODEL_SPEC_COMMAND_TEXT_H

/* Returns the program and its arguments, for g_strfreev, or NULL if the text is blank or has an
 * open quote. A text with only words, quotes, $PORT and brood's variables needs no shell. Any other
 * is given to /bin/sh, with `exec` before its last command where that keeps the meaning, so that
 * the program gets the signals. */
char **command_text_parse(const char *text);

#endif
