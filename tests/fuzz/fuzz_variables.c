/* fuzz_variables.c — any bytes as an environment file, as a command, and their lines as the words
 * of a command. */
#include "lib/model/limits.h"
#include "lib/model/spec/command_text.h"
#include "lib/model/spec/variables.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

/* No script may get a visitor's key pasted into it. */
static void parse_command(const char *text)
{
    g_auto(GStrv) words = command_text_parse(text);
    if (words == NULL || strstr(text, "/bin/sh") != NULL) return;
    bool is_script = g_str_equal(words[0], "/bin/sh") && strpbrk(text, "'\"\\") == NULL;
    g_assert(!is_script || strstr(words[2], "${BROOD_KEY}") == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = size > 0 ? g_strndup((const char *)data, size) : g_strdup("");
    g_autoptr(GHashTable) variables = variables_new();
    variables_parse(variables, text);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    g_auto(GStrv) words = variables_expand(variables, lines, g_strv_length(lines));
    g_assert(words == NULL || g_strv_length(words) <= LIMIT_EXEC_STRINGS);
    parse_command(text);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char seed[] =
        "# c\nA=\"a 'b c' \\\" \\\n\"\nB = 'x' y\\ \n$A\n$B\n${A}$$${B:-c}\n";
    g_ptr_array_add(corpus, g_bytes_new_static(seed, sizeof seed - 1));
    static const char script[] = "a \"$(b)\" | c # d\n{ e; } && \\\n A=`b` f ${BROOD_KEY} 2>&1";
    g_ptr_array_add(corpus, g_bytes_new_static(script, sizeof script - 1));
}
