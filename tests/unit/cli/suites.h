#ifndef BROOD_TESTS_UNIT_CLI_SUITES_H
#define BROOD_TESTS_UNIT_CLI_SUITES_H

#include "lib/base/message.h"
#include <check.h>

Suite *api_suite(void);
Suite *human_suite(void);
Suite *table_suite(void);
Suite *yaml_suite(void);
Suite *manifest_file_suite(void);
Suite *options_suite(void);
Suite *exit_code_suite(void);
Suite *notifier_suite(void);
Suite *release_suite(void);
Suite *activity_suite(void);
Suite *response_hold_suite(void);
Suite *offers_suite(void);
Suite *connection_pool_suite(void);
Suite *shutdown_plan_suite(void);
Suite *tickets_suite(void);
Suite *services_suite(void);
Suite *dev_suite(void);
Suite *config_file_suite(void);

/* Decodes a response whose JSON has ' in place of ". The caller frees it with message_free. */
void *decode_response(const ProtobufCMessageDescriptor *type, const char *text);

#endif
