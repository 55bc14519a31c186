/* fuzz_main.c — drives a fuzz target without libFuzzer: every file of a corpus as it is, then N
 * mutations of them, the same ones each time.
 *
 *   fuzz_json                          the seeds that belong to it, as `make check` does
 *   fuzz_json FILE…                    these files alone, as they are: to repeat a failure
 *   FUZZ_ITERATIONS=1000000 FUZZ_SEED=7 fuzz_json   longer, or others
 *
 * An input that ends the program is left as fuzz-crash.bin in the working directory. */
#include "tests/fuzz/fuzz.h"
#include <fcntl.h>
#include <glib.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#ifndef FUZZ_ITERATIONS
#define FUZZ_ITERATIONS 100000
#endif
#define INPUT_SIZE_MAX 8192

static struct {
    const uint8_t *data;
    size_t size;
} current; /* for the handler of signals */

static void keep_input(int number)
{
    int file = open("fuzz-crash.bin", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (file >= 0) {
        static const char said[] = "the input is in fuzz-crash.bin\n";
        if (write(file, current.data, current.size) == (ssize_t)current.size &&
            write(STDERR_FILENO, said, sizeof said - 1) < 0) {
            _exit(125);
        }
        close(file);
    }
    signal(number, SIG_DFL);
    raise(number);
}

static void run(const uint8_t *data, size_t size)
{
    /* A copy of exactly this size, so that a sanitizer sees each byte that is read too far. */
    g_autofree uint8_t *copy = g_memdup2(data, size);
    current.data = data;
    current.size = size;
    LLVMFuzzerTestOneInput(copy, size);
}

static size_t below(GRand *random, size_t limit)
{
    return limit == 0 ? 0 : (size_t)g_rand_int(random) % limit;
}

static void flip(GByteArray *input, GRand *random)
{
    if (input->len > 0) input->data[below(random, input->len)] ^= (uint8_t)(1u << below(random, 8));
}

static void replace(GByteArray *input, GRand *random)
{
    static const char interesting[] = "{}[]\",:\\/~.-+eEnulltruefalse0123456789 \n\xff\xc3\x01";
    if (input->len > 0) {
        input->data[below(random, input->len)] =
            (uint8_t)interesting[below(random, sizeof interesting)];
    }
}

static void cut(GByteArray *input, GRand *random)
{
    size_t start = below(random, input->len);
    size_t size = below(random, MIN(input->len - start, 64) + 1);
    g_byte_array_remove_range(input, (guint)start, (guint)size);
}

static void insert_at(GByteArray *input, size_t at, const uint8_t *bytes, size_t size)
{
    g_autofree uint8_t *tail = g_memdup2(input->data + at, input->len - at);
    size_t tail_size = input->len - at;
    g_byte_array_set_size(input, (guint)at);
    g_byte_array_append(input, bytes, (guint)size);
    if (tail_size > 0) g_byte_array_append(input, tail, (guint)tail_size);
}

static void insert(GByteArray *input, GRand *random, const uint8_t *bytes, size_t size)
{
    insert_at(input, below(random, input->len + 1), bytes, size);
}

/* Words that sit well in JSON. */
static const char *random_word(GRand *random)
{
    static const char *const words[] = {"null",
                                        "true",
                                        "-1",
                                        "0",
                                        "1e999",
                                        "9007199254740993",
                                        "1.5",
                                        "\"\"",
                                        "[]",
                                        "{}",
                                        "\\u0000",
                                        "\\ud800",
                                        "\"\xe2\x82\xac\"",
                                        "2026-01-31T12:00:00.000Z",
                                        ",\"name\":\"web\"",
                                        "[[[[[[[["};
    return words[below(random, G_N_ELEMENTS(words))];
}

static void insert_word(GByteArray *input, GRand *random)
{
    const char *word = random_word(random);
    insert(input, random, (const uint8_t *)word, strlen(word));
}

static bool ends_token(uint8_t byte)
{
    return strchr("{}[],: \n", byte) != NULL;
}

/* Puts another token, or a word, in the place of one, so that a text often stays well-formed. */
static void replace_token(GByteArray *input, GRand *random, GPtrArray *corpus)
{
    GBytes *other = corpus->pdata[below(random, corpus->len)];
    gsize size;
    const uint8_t *bytes = g_bytes_get_data(other, &size);
    if (input->len == 0 || size == 0) return;
    size_t start = below(random, input->len), end = start;
    while (start > 0 && !ends_token(input->data[start - 1]))
        start--;
    while (end < input->len && !ends_token(input->data[end]))
        end++;
    size_t from = below(random, size), to = from;
    while (from > 0 && !ends_token(bytes[from - 1]))
        from--;
    while (to < size && !ends_token(bytes[to]))
        to++;
    const uint8_t *token = bytes + from;
    size_t token_size = to - from;
    if (below(random, 2) == 0) {
        token = (const uint8_t *)random_word(random);
        token_size = strlen((const char *)token);
    }
    g_byte_array_remove_range(input, (guint)start, (guint)(end - start));
    insert_at(input, start, token, token_size);
}

/* A piece of another input, or of the same one. */
static void insert_piece(GByteArray *input, GRand *random, GPtrArray *corpus)
{
    GBytes *other = corpus->pdata[below(random, corpus->len)];
    size_t size;
    const uint8_t *bytes = g_bytes_get_data(other, &size);
    size_t start = below(random, size);
    insert(input, random, bytes + start, below(random, MIN(size - start, 256) + 1));
}

static void mutate(GByteArray *input, GRand *random, GPtrArray *corpus)
{
    /* Half of the inputs have tokens changed alone: bytes at random seldom get past the first look.
     */
    size_t kinds = below(random, 2) == 0 ? 1 : 7;
    for (size_t left = 1 + below(random, 4); left > 0; left--) {
        switch (below(random, kinds)) {
        case 0: replace_token(input, random, corpus); break;
        case 1: flip(input, random); break;
        case 2: replace(input, random); break;
        case 3: cut(input, random); break;
        case 4: insert_word(input, random); break;
        case 5: insert_piece(input, random, corpus); break;
        default:
            if (below(random, 8) == 0)
                g_byte_array_set_size(input, (guint)below(random, input->len + 1));
            break;
        }
    }
    if (input->len > INPUT_SIZE_MAX) g_byte_array_set_size(input, INPUT_SIZE_MAX);
}

static bool add_file(GPtrArray *corpus, const char *path)
{
    char *text;
    gsize size;
    g_autoptr(GError) error = NULL;
    if (!g_file_get_contents(path, &text, &size, &error)) {
        fprintf(stderr, "%s\n", error->message);
        return false;
    }
    g_ptr_array_add(corpus, g_bytes_new_take(text, size));
    return true;
}

#ifdef FUZZ_CORPUS
static gint compare_names(gconstpointer a, gconstpointer b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Sorted, because the order of a directory is not the same everywhere. */
static bool add_folder(GPtrArray *corpus, const char *folder)
{
    g_autoptr(GError) error = NULL;
    GDir *dir = g_dir_open(folder, 0, &error);
    if (dir == NULL) {
        fprintf(stderr, "%s\n", error->message);
        return false;
    }
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    for (const char *name = g_dir_read_name(dir); name != NULL; name = g_dir_read_name(dir))
        g_ptr_array_add(names, g_build_filename(folder, name, NULL));
    g_dir_close(dir);
    g_ptr_array_sort(names, compare_names);
    bool ok = names->len > 0;
    for (guint i = 0; i < names->len && ok; i++)
        ok = add_file(corpus, names->pdata[i]);
    return ok;
}

/* The seeds are the files of tests/fuzz/corpus/FUZZ_CORPUS. */
static bool add_seeds(GPtrArray *corpus)
{
    const char *source = g_getenv("srcdir"); /* set by make check */
    g_autofree char *folder =
        g_build_filename(source != NULL ? source : ".", "tests/fuzz/corpus", FUZZ_CORPUS, NULL);
    return add_folder(corpus, folder);
}
#else
static bool add_seeds(GPtrArray *corpus)
{
    fuzz_seed(corpus);
    return true;
}
#endif

static uint64_t setting(const char *name, uint64_t otherwise)
{
    const char *value = g_getenv(name);
    return value != NULL ? g_ascii_strtoull(value, NULL, 10) : otherwise;
}

int main(int count, char **arguments)
{
    g_autoptr(GPtrArray) corpus = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
    bool ok = true;
    for (int i = 1; i < count && ok; i++)
        ok = add_file(corpus, arguments[i]);
    if (count == 1) ok = add_seeds(corpus);
    if (!ok) return EXIT_FAILURE;
    signal(SIGABRT, keep_input);
    signal(SIGSEGV, keep_input);
    signal(SIGTRAP, keep_input); /* how GLib ends a program */
    for (guint i = 0; i < corpus->len; i++) {
        gsize size;
        const uint8_t *data = g_bytes_get_data(corpus->pdata[i], &size);
        run(data, size);
    }
    uint64_t iterations = count > 1 ? 0 : setting("FUZZ_ITERATIONS", FUZZ_ITERATIONS);
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)setting("FUZZ_SEED", 1));
    g_autoptr(GByteArray) input = g_byte_array_new();
    for (uint64_t i = 0; i < iterations; i++) {
        gsize size;
        const uint8_t *seed = g_bytes_get_data(corpus->pdata[below(random, corpus->len)], &size);
        g_byte_array_set_size(input, 0);
        g_byte_array_append(input, seed, (guint)size);
        mutate(input, random, corpus);
        run(input->data, input->len);
    }
    printf("%u inputs and %" G_GUINT64_FORMAT " mutations of them\n", corpus->len, iterations);
    return EXIT_SUCCESS;
}
