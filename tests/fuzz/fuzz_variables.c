/* fuzz_variables.c — any bytes as an environment file, and its lines as the words of a command. */
#include "lib/model/limits.h"
#include "lib/model/spec/variables.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = size > 0 ? g_strndup((const char *)data, size) : g_strdup("");
    g_autoptr(GHashTable) variables = variables_new();
    variables_parse(variables, text);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    g_auto(GStrv) words = variables_expand(variables, lines, g_strv_length(lines));
    g_assert(words == NULL || g_strv_length(words) <= LIMIT_EXEC_STRINGS);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char seed[] =
        "# c\nA=\"a 'b c' \\\" \\\n\"\nB = 'x' y\\ \n$A\n$B\n${A}$$${B:-c}\n";
    g_ptr_array_add(corpus, g_bytes_new_static(seed, sizeof seed - 1));
}
