# model: the schema, its JSON, its validation. Pure.
noinst_LIBRARIES += model/libmodel.a
model_libmodel_a_SOURCES = \
	model/advice.c model/advice.h \
	model/arena.c model/arena.h \
	model/fault.c model/fault.h \
	model/lease_terms.c model/lease_terms.h \
	model/limits.h \
	model/message_check.c model/message_check.h \
	model/nearest.c model/nearest.h \
	model/auth/secret_sealing.c model/auth/secret_sealing.h \
	model/auth/secrets.c model/auth/secrets.h \
	model/auth/secrets_merge.c \
	model/auth/token_rules.c model/auth/token_rules.h \
	model/json/json.h \
	model/json/json_decode.c \
	model/json/json_encode.c \
	model/json/json_internal.h \
	model/json/json_parse.c \
	model/json/json_path.c model/json/json_path.h \
	model/json/json_text.c model/json/json_text.h \
	model/json/json_time.c \
	model/json/json_tree.c model/json/json_tree.h \
	model/json/yaml.c model/json/yaml.h \
	model/manifest/manifest.c model/manifest/manifest.h \
	model/manifest/manifest_rollout.c model/manifest/manifest_rollout.h \
	model/manifest/replica.c model/manifest/replica.h \
	model/schedule/cron.c model/schedule/cron.h \
	model/schedule/cron_next.c \
	model/spec/artifact.c model/spec/artifact.h \
	model/spec/attributes.c model/spec/attributes.h \
	model/spec/constraint.c model/spec/constraint.h \
	model/spec/data_marks.c model/spec/data_marks.h \
	model/spec/signals.c model/spec/signals.h \
	model/spec/spec.c model/spec/spec.h \
	model/spec/spec_diff.c model/spec/spec_diff.h \
	model/spec/spec_form.c \
	model/spec/spec_helpers.c model/spec/spec_helpers.h \
	model/spec/spec_privilege.c model/spec/spec_privilege.h \
	model/spec/spec_runner.c \
	model/spec/spec_schedule.c \
	model/spec/variables.c model/spec/variables.h
nodist_model_libmodel_a_SOURCES = model/brood.pb-c.c model/brood.pb-c.h
# Most of the generated functions are never called: so the linker can drop them.
%.pb-c.o: private AM_CFLAGS += -ffunction-sections -fdata-sections
MODEL_LIBS = model/libmodel.a $(BASE_LIBS) $(CJSON_LIBS) $(GNUTLS_LIBS) -lm

BUILT_SOURCES += model/brood.pb-c.c model/brood.pb-c.h
CLEANFILES += model/brood.pb-c.c model/brood.pb-c.h
EXTRA_DIST += model/brood.proto

model/brood.pb-c.c: $(top_srcdir)/model/brood.proto
	$(AM_V_GEN)rm -f $(precompiled_copies)/* && $(MKDIR_P) model && $(PROTOC) --c_out=model --proto_path=$(top_srcdir)/model $<
model/brood.pb-c.h: model/brood.pb-c.c
	@test -f $@ || { rm -f model/brood.pb-c.c; $(MAKE) $(AM_MAKEFLAGS) model/brood.pb-c.c; }
