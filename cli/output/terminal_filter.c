#include "cli/output/terminal_filter.h"
#include <string.h>

#define ESCAPE '\033'
#define ZERO_WIDTH_NON_JOINER 0x200c
#define ZERO_WIDTH_JOINER 0x200d
#define INCOMPLETE_CHARACTER ((gunichar)(-2))

/* Several scripts and emoji need the two joiners. */
static bool is_harmless(gunichar letter)
{
    if (letter == '\n' || letter == '\t') return true;
    if (letter == ZERO_WIDTH_NON_JOINER || letter == ZERO_WIDTH_JOINER) return true;
    return !g_unichar_iscntrl(letter) && g_unichar_type(letter) != G_UNICODE_FORMAT;
}

/* The size of the longest beginning that a change of colour (SGR) could have, without its last
 * letter. grep and tput send two other sequences with each, which count as a part of it. */
static size_t colour_prefix_size(const char *bytes, size_t size)
{
    if (bytes[0] != ESCAPE) return 0;
    if (size > 1 && bytes[1] == '(') return 2;
    if (size == 1 || bytes[1] != '[') return 1;
    size_t used = 2;
    while (used < size && bytes[used] >= '0' && bytes[used] <= ';')
        used++;
    return used;
}

static bool ends_colour(const char *bytes, size_t prefix)
{
    if (bytes[1] == '(') return bytes[prefix] == 'B';
    return bytes[prefix] == 'm' || (prefix == 2 && bytes[prefix] == 'K');
}

/* Converts the first of the held characters or sequences, and returns its size. Returns 0 if that
 * depends on further bytes, which is possible only if it `may_wait`. */
static size_t convert_first(const struct terminal_filter *filter, bool may_wait, GString *output)
{
    const char *bytes = filter->held;
    size_t prefix = colour_prefix_size(bytes, filter->size);
    if (prefix == filter->size && may_wait) return 0;
    if (prefix >= 2 && prefix < filter->size && ends_colour(bytes, prefix)) return prefix + 1;
    if (bytes[0] == '\r') {
        if (filter->size == 1 && may_wait) return 0;
        if (filter->size == 1 || bytes[1] != '\n') g_string_append(output, "\\r");
        return 1;
    }
    gunichar letter = g_utf8_get_char_validated(bytes, (gssize)filter->size);
    bool may_grow = letter == INCOMPLETE_CHARACTER && memchr(bytes, '\0', filter->size) == NULL;
    if (may_grow && may_wait) return 0;
    if (!g_unichar_validate(letter) || (letter < 0x80 && !is_harmless(letter))) {
        g_string_append_printf(output, "\\x%02x", (unsigned char)bytes[0]);
        return 1;
    }
    if (is_harmless(letter)) g_string_append_unichar(output, letter);
    else g_string_append_printf(output, "\\u%04x", letter);
    return (size_t)g_unichar_to_utf8(letter, NULL);
}

static void convert_held(struct terminal_filter *filter, bool has_ended, GString *output)
{
    while (filter->size > 0) {
        bool may_wait = !has_ended && filter->size < sizeof filter->held;
        size_t used = convert_first(filter, may_wait, output);
        if (used == 0) return;
        filter->size -= used;
        memmove(filter->held, filter->held + used, filter->size);
    }
}

void terminal_filter_feed(struct terminal_filter *filter, const char *bytes, size_t size,
                          GString *output)
{
    for (size_t i = 0; i < size; i++) {
        if (filter->size == 0 && g_ascii_isprint(bytes[i])) {
            g_string_append_c(output, bytes[i]);
            continue;
        }
        filter->held[filter->size++] = bytes[i];
        convert_held(filter, false, output);
    }
}

void terminal_filter_finish(struct terminal_filter *filter, GString *output)
{
    convert_held(filter, true, output);
}
