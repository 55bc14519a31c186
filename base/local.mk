# base: small things that know nothing of brood.
noinst_LIBRARIES += base/libbase.a
base_libbase_a_SOURCES = \
	base/address.c base/address.h \
	base/background.c base/background.h \
	base/clock.h \
	base/compare.h \
	base/deadline.c base/deadline.h base/descriptor_table.h \
	base/decimal.h \
	base/delta.c base/delta.h \
	base/disk_room.h \
	base/error.c base/error.h \
	base/fail_errno.c base/fail_errno.h \
	base/folder.c base/folder.h \
	base/hash.h \
	base/heap_trim.c base/heap_trim.h \
	base/hex.h \
	base/job_pool.c base/job_pool.h \
	base/little_endian.h \
	base/log.c base/log.h \
	base/log_format.c base/log_format.h \
	base/message.c base/message.h \
	base/new_file.c base/new_file.h \
	base/origin.c base/origin.h \
	base/random.c base/random.h \
	base/shared_string.c base/shared_string.h \
	base/small_file.c base/small_file.h \
	base/trace.c base/trace.h \
	base/utc.h
BASE_LIBS = base/libbase.a $(PROTOBUF_C_LIBS) $(GLIB_LIBS)
