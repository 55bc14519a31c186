# model: the schema, its JSON, its validation. Pure.
noinst_LIBRARIES += model/libmodel.a
model_libmodel_a_SOURCES = \
	model/arena.c model/arena.h \
	model/artifact.c model/artifact.h \
	model/attributes.c model/attributes.h \
	model/constraint.c model/constraint.h \
	model/fault.c model/fault.h \
	model/json.h \
	model/json_decode.c \
	model/json_encode.c \
	model/json_internal.h \
	model/json_parse.c \
	model/json_path.c model/json_path.h \
	model/json_text.c model/json_text.h \
	model/json_time.c \
	model/limits.h \
	model/manifest.c model/manifest.h \
	model/manifest_rollout.c model/manifest_rollout.h \
	model/message_check.c model/message_check.h \
	model/spec_packed.c model/spec_packed.h \
	model/spec_privilege.c model/spec_privilege.h \
	model/token.c model/token.h \
	model/nearest.c model/nearest.h \
	model/secret_sealing.c model/secret_sealing.h \
	model/secrets.c model/secrets.h \
	model/secrets_merge.c \
	model/signals.c model/signals.h \
	model/spec.c model/spec.h \
	model/spec_diff.c model/spec_diff.h \
	model/spec_daemon.c \
	model/spec_helpers.c model/spec_helpers.h \
	model/variables.c model/variables.h \
	model/spec_form.c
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
