#include "controlplane/consensus/aio_destroy.h"
#include "tests/lib/timeout.h"

#include <check.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int io_destroy(aio_context_t context); /* libraft's */

static aio_context_t context_new(void)
{
    aio_context_t context = 0;
    ck_assert_int_eq(syscall(SYS_io_setup, 1, &context), 0);
    return context;
}

/* The kernel knows a context by an address that it maps for it. */
static bool context_lives(aio_context_t context)
{
    return syscall(SYS_io_getevents, context, 0, 0, NULL, NULL) == 0;
}

static void await_end(aio_context_t context)
{
    struct timespec pause = {.tv_nsec = 2000000};
    for (int i = 0; i < TEST_TIMEOUT_MS / 2 && context_lives(context); i++)
        nanosleep(&pause, NULL);
    ck_assert(!context_lives(context));
}

START_TEST(io_destroy_is_synchronous_before_the_release_thread_starts)
{
    aio_context_t context = context_new();
    ck_assert(context_lives(context));
    ck_assert_int_eq(io_destroy(context), 0);
    ck_assert(!context_lives(context));
    ck_assert_int_eq(io_destroy(context), -1);
    ck_assert_int_eq(errno, EINVAL);
    ck_assert_uint_eq(aio_destroy_count(), 0);
}
END_TEST

START_TEST(the_release_thread_destroys_aio_contexts)
{
    aio_context_t contexts[8];
    aio_destroy_begin();
    aio_destroy_begin();
    for (size_t i = 0; i < 8; i++)
        contexts[i] = context_new();
    for (size_t i = 0; i < 8; i++)
        ck_assert_int_eq(io_destroy(contexts[i]), 0);
    ck_assert_uint_eq(aio_destroy_count(), 8);
    for (size_t i = 0; i < 8; i++)
        await_end(contexts[i]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("aio_destroy");
    TCase *tests = tcase_create("aio_destroy");
    tcase_set_timeout(tests, 30);
    tcase_add_test(tests, io_destroy_is_synchronous_before_the_release_thread_starts);
    tcase_add_test(tests, the_release_thread_destroys_aio_contexts);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
