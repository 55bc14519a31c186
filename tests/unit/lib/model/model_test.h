/* model_test.h — what the suites of the model share. */
#ifndef BROOD_TESTS_MODEL_TEST_H
#define BROOD_TESTS_MODEL_TEST_H

#include "lib/model/fault.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/storage.pb-c.h"
#include "lib/model/spec/spec.h"
#include <check.h>
#include <glib.h>
#include <string.h>

/* A case that must be refused: the field to blame, and a part of the sentence. */
struct refusal {
    const char *text;
    const char *field;
    const char *sentence;
};

/* In single quotes, so that the cases can be read: every ' becomes a ". The caller frees it. */
char *json_of(const char *quoted);
void expect_fault(const struct fault *fault, const struct refusal *refusal);
/* Decodes and checks a spec that must be good; the caller frees it. */
Brood__ChildSpec *good_spec(const char *quoted);
/* The packed bytes of a message. */
GBytes *packed(const ProtobufCMessage *message);

/* A message with random fields (those with a default always set), as a decoder could have made it;
 * freed like an unpacked one. */
ProtobufCMessage *random_message(GRand *random, const ProtobufCMessageDescriptor *type);

Suite *fault_suite(void);
Suite *json_parse_suite(void);
Suite *json_decode_suite(void);
Suite *json_encode_suite(void);
Suite *json_random_suite(void);
Suite *spec_suite(void);
Suite *spec_daemon_suite(void);
Suite *spec_form_suite(void);
Suite *manifest_suite(void);
Suite *constraint_suite(void);
Suite *cron_suite(void);
Suite *restart_policy_suite(void);
Suite *saved_files_suite(void);
Suite *state_patch_suite(void);
Suite *inbox_suite(void);
Suite *signals_suite(void);
Suite *pattern_suite(void);
Suite *secrets_suite(void);
Suite *message_check_suite(void);
Suite *lease_parameters_suite(void);
Suite *arena_suite(void);
Suite *json_text_suite(void);
Suite *json_tree_suite(void);

#endif
