/* interpreter.h — the interpreter that a script names, and why exec gave ENOENT for a file that
 * exists. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_INTERPRETER_H
#define BROOD_BASE_FILES_INTERPRETER_H

/* The path after "#!", for g_free; NULL if the file is no script, or cannot be read. */
char *interpreter_of_script(const char *path);

/* Such as "needs the interpreter '/usr/bin/python9', which does not exist". A relative `command` is
 * in `directory`. For g_free; NULL if no cause is found. */
char *interpreter_find_missing(const char *directory, const char *command);

#endif
