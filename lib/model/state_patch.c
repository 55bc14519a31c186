#include "lib/model/state_patch.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include <string.h>

#define BLOCK_BYTES 32
#define PIECE_COST_BYTES 48 /* the JSON of a piece without its text; shorter matches do not pay */
#define TEXT_MIN_BYTES 256
#define SLOT_BITS 12
static_assert(LIMIT_STATE_BYTES / BLOCK_BYTES < 1u << SLOT_BITS);

static bool begins_character(struct json_text text, size_t at)
{
    return at == text.size || ((unsigned char)text.text[at] & 0xc0) != 0x80;
}

/* ------------------------------------------------------------------ making */

/* Equal bytes in the base and in the new text. */
struct match {
    size_t from, to, size;
};

struct search {
    struct json_text base, text;
    size_t done; /* bytes of `text` that the patch covers */
    size_t cost_bytes;
    Brood__StatePatch *patch;
};

static size_t common_prefix(const char *first, const char *second, size_t limit)
{
    size_t size = 0;
    while (size + 256 <= limit && memcmp(first + size, second + size, 256) == 0)
        size += 256;
    while (size < limit && first[size] == second[size])
        size++;
    return size;
}

static size_t common_suffix(const char *first_end, const char *second_end, size_t limit)
{
    size_t size = 0;
    while (size + 256 <= limit && memcmp(first_end - size - 256, second_end - size - 256, 256) == 0)
        size += 256;
    while (size < limit && *(first_end - size - 1) == *(second_end - size - 1))
        size++;
    return size;
}

/* The longest match of whole characters through these two positions that ends by `end`. */
static struct match extend(const struct search *search, size_t from, size_t to, size_t end)
{
    const char *old = search->base.text + from, *new = search->text.text + to;
    size_t before = common_suffix(old, new, MIN(from, to - search->done));
    size_t after = common_prefix(old, new, MIN(search->base.size - from, end - to));
    struct match match = {from - before, to - before, before + after};
    while (match.size > 0 && !begins_character(search->text, match.to))
        match = (struct match){match.from + 1, match.to + 1, match.size - 1};
    while (match.size > 0 && !begins_character(search->text, match.to + match.size))
        match.size--;
    return match;
}

/* Adds the text up to the match, and then the match. */
static void add_piece(struct search *search, struct match match)
{
    Brood__PatchPiece *piece = message_new(&brood__patch_piece__descriptor);
    size_t text_size = match.to - search->done;
    if (text_size > 0) piece->text = g_strndup(search->text.text + search->done, text_size);
    if (match.size > 0) {
        MESSAGE_SET(piece, offset, (uint32_t)match.from);
        MESSAGE_SET(piece, size, (uint32_t)match.size);
    }
    MESSAGE_APPEND(search->patch, pieces, piece);
    search->done = match.to + match.size;
    search->cost_bytes += text_size + PIECE_COST_BYTES;
}

static size_t slot_of(const char *block)
{
    uint64_t words[BLOCK_BYTES / sizeof(uint64_t)], hash = 0;
    memcpy(words, block, sizeof words);
    for (size_t i = 0; i < G_N_ELEMENTS(words); i++)
        hash = (hash ^ words[i]) * UINT64_C(0x9e3779b97f4a7c15);
    return hash >> (64 - SLOT_BITS);
}

/* Adds the matches that it finds in the text before `end`. */
static void add_inner_pieces(struct search *search, size_t end)
{
    if (end - search->done < TEXT_MIN_BYTES) return;
    uint16_t blocks[1u << SLOT_BITS] = {0}; /* by slot: the number of a block of the base */
    for (size_t i = 0; i < search->base.size / BLOCK_BYTES; i++)
        blocks[slot_of(search->base.text + i * BLOCK_BYTES)] = (uint16_t)i;
    for (size_t to = search->done; to + BLOCK_BYTES <= end; to = MAX(to + 1, search->done)) {
        size_t from = (size_t)blocks[slot_of(search->text.text + to)] * BLOCK_BYTES;
        if (memcmp(search->base.text + from, search->text.text + to, BLOCK_BYTES) != 0) continue;
        struct match match = extend(search, from, to, end);
        if (match.size > PIECE_COST_BYTES) add_piece(search, match);
    }
}

Brood__StatePatch *state_patch_make(struct json_text base, struct json_text text)
{
    if (base.size < TEXT_MIN_BYTES || text.size < TEXT_MIN_BYTES) return NULL;
    struct search search = {base, text, .patch = message_new(&brood__state_patch__descriptor)};
    /* Most changes are in one place, and need no index. */
    struct match first = extend(&search, 0, 0, text.size);
    if (first.size > PIECE_COST_BYTES) add_piece(&search, first);
    struct match last = extend(&search, base.size, text.size, text.size);
    add_inner_pieces(&search, last.to);
    if (search.done < text.size) add_piece(&search, last);
    if (search.cost_bytes > text.size / 4 * 3) g_clear_pointer(&search.patch, message_free);
    return search.patch;
}

/* ------------------------------------------------------------------ applying */

static bool is_valid_piece(struct json_text base, const Brood__PatchPiece *piece)
{
    if (piece->offset > base.size || piece->size > base.size - piece->offset) return false;
    if (!begins_character(base, piece->offset) ||
        !begins_character(base, (size_t)piece->offset + piece->size))
        return false;
    return piece->text == NULL ||
           (strchr(piece->text, '\n') == NULL && g_utf8_validate(piece->text, -1, NULL));
}

char *state_patch_apply(struct json_text base, const Brood__StatePatch *patch)
{
    size_t size = 0;
    EACH_REPEATED (const Brood__PatchPiece, piece, patch, pieces) {
        if (!is_valid_piece(base, piece)) return NULL;
        size += (piece->text != NULL ? strlen(piece->text) : 0) + piece->size;
        if (size > LIMIT_STATE_BYTES) return NULL;
    }
    if (size == 0) return NULL;
    char *text = g_malloc(size + 1), *end = text;
    EACH_REPEATED (const Brood__PatchPiece, piece, patch, pieces) {
        if (piece->text != NULL) end = stpcpy(end, piece->text);
        end = mempcpy(end, base.text + piece->offset, piece->size);
    }
    *end = '\0';
    return text;
}
