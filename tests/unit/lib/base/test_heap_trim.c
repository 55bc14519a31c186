#include "lib/base/clock.h"
#include "lib/base/heap_trim.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>
#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#define BLOCKS 16
#define BLOCK_BYTES (64 * 1024) /* too small for a mapping of its own */

static bool is_resident(uintptr_t address)
{
    unsigned char flags;
    ck_assert_int_eq(mincore((void *)(address - address % getpagesize()), 1, &flags), 0);
    return flags & 1;
}

START_TEST(a_hole_in_the_heap_is_returned_only_when_the_burst_is_over)
{
    uv_loop_t loop;
    struct heap_trim trim;
    char *blocks[BLOCKS];
    uv_loop_init(&loop);
    heap_trim_open(&trim, &loop);
    for (int i = 0; i < BLOCKS; i++)
        blocks[i] = g_strnfill(BLOCK_BYTES, 'x');
    uintptr_t hole = (uintptr_t)blocks[BLOCKS / 2];
    for (int i = 0; i < BLOCKS - 1; i++)
        g_free(blocks[i]);
    while (clock_read_ms(CLOCK_PROCESS_CPUTIME_ID) < 100)
        continue;
    trim.timer.timer_cb(&trim.timer);
    ck_assert(is_resident(hole));
    trim.timer.timer_cb(&trim.timer);
    ck_assert(!is_resident(hole));
    g_free(blocks[BLOCKS - 1]);
    heap_trim_close(&trim);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

TCase *heap_trim_tests(void)
{
    TCase *tests = tcase_create("heap_trim");
    bool is_glibc_heap = mallinfo2().uordblks > 0; /* a sanitizer has its own */
    if (is_glibc_heap)
        tcase_add_test(tests, a_hole_in_the_heap_is_returned_only_when_the_burst_is_over);
    return tests;
}
