/* test_warden.h — the cases of the one program. */
#ifndef BROOD_TESTS_INTEGRATION_TEST_WARDEN_H
#define BROOD_TESTS_INTEGRATION_TEST_WARDEN_H

#include <check.h>

/* A sanitizer needs memory of its own: then that is not evaluated. */
#if defined __SANITIZE_ADDRESS__
#define SANITIZED 1
#elif defined __has_feature
#define SANITIZED __has_feature(address_sanitizer)
#else
#define SANITIZED 0
#endif

TCase *test_warden_fence(void);
TCase *test_warden_freeze(void);
TCase *test_warden_guardian(void);
TCase *test_warden_halted(void);
TCase *test_warden_watchdog(void);
TCase *test_warden_lease(void);
TCase *test_warden_limits(void);
TCase *test_warden_loss(void);
TCase *test_warden_notify(void);
TCase *test_warden_output(void);
TCase *test_warden_stop(void);

#endif
