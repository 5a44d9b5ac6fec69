//go:build cgo

#include "_cgo_export.h"

/* The functions of stardust.h that take a buffer or a context. Those may have any
 * address, even one that means something to Go's garbage collector, so Go gets
 * all of them as numbers. */

STARDUST_EXPORT stardust_result stardust_document_parse(const void *data, size_t length, stardust_format format, stardust_document *document) {
	return libstardust_document_parse((uintptr_t)data, length, format, document);
}

STARDUST_EXPORT stardust_result stardust_stream_write(stardust_stream stream, const void *data, size_t length) {
	return libstardust_stream_write(stream, (uintptr_t)data, length);
}

STARDUST_EXPORT stardust_result stardust_stream_read(stardust_stream stream, void *buffer, size_t length, size_t *count) {
	return libstardust_stream_read(stream, (uintptr_t)buffer, length, count);
}

STARDUST_EXPORT stardust_result stardust_stream_read_at(stardust_stream stream, void *buffer, size_t length, int64_t offset, size_t *count) {
	return libstardust_stream_read_at(stream, (uintptr_t)buffer, length, offset, count);
}

STARDUST_EXPORT stardust_result stardust_db_write_file(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags) {
	return libstardust_db_write_file(db, path, (uintptr_t)data, length, flags, 0, 0, NULL);
}

STARDUST_EXPORT stardust_result stardust_batch_write_file(stardust_batch batch, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision) {
	return libstardust_batch_write_file(batch, path, (uintptr_t)data, length, flags, expected_revision, 0, NULL);
}

STARDUST_EXPORT stardust_result stardust_db_write_file_if_entity(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity) {
	return libstardust_db_write_file(db, path, (uintptr_t)data, length, flags, expected_revision, expected_entity, NULL);
}

STARDUST_EXPORT stardust_result stardust_batch_write_file_if_entity(stardust_batch batch, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity) {
	return libstardust_batch_write_file(batch, path, (uintptr_t)data, length, flags, expected_revision, expected_entity, NULL);
}

STARDUST_EXPORT stardust_result stardust_db_write_file_with_attributes(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes) {
	return libstardust_db_write_file(db, path, (uintptr_t)data, length, flags, expected_revision, expected_entity, attributes);
}

STARDUST_EXPORT stardust_result stardust_batch_write_file_with_attributes(stardust_batch batch, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes) {
	return libstardust_batch_write_file(batch, path, (uintptr_t)data, length, flags, expected_revision, expected_entity, attributes);
}

STARDUST_EXPORT stardust_result stardust_db_read_file(stardust_db db, const char *path, void *buffer, size_t length, stardust_version *version) {
	return libstardust_db_read_file(db, path, (uintptr_t)buffer, length, version);
}

STARDUST_EXPORT stardust_result stardust_db_write_file_if_free(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes, stardust_node *node) {
	return libstardust_db_write_file_if_free(db, path, (uintptr_t)data, length, flags, expected_revision, expected_entity, attributes, node);
}

STARDUST_EXPORT stardust_result stardust_db_read_and_keep(stardust_db db, const char *path, void *buffer, size_t length, stardust_version *version, stardust_snapshot *snapshot) {
	return libstardust_db_read_and_keep(db, path, (uintptr_t)buffer, length, version, snapshot);
}

STARDUST_EXPORT stardust_result stardust_snapshot_read_file(stardust_snapshot snapshot, const char *path, void *buffer, size_t length, stardust_version *version) {
	return libstardust_snapshot_read_file(snapshot, path, (uintptr_t)buffer, length, version);
}

STARDUST_EXPORT stardust_result stardust_batch_read_file(stardust_batch batch, const char *path, void *buffer, size_t length, stardust_version *version) {
	return libstardust_batch_read_file(batch, path, (uintptr_t)buffer, length, version);
}

STARDUST_EXPORT stardust_result stardust_list(stardust_view view, const char *path, const char *after, size_t limit, stardust_flags flags, void *buffer, size_t length, stardust_listing *listing) {
	return libstardust_list(view, path, after, limit, flags, (uintptr_t)buffer, length, listing);
}

STARDUST_EXPORT stardust_result stardust_stream_write_at(stardust_stream stream, const void *data, size_t length, int64_t offset) {
	return libstardust_stream_write_at(stream, (uintptr_t)data, length, offset);
}

STARDUST_EXPORT stardust_result stardust_db_atomically(stardust_db db, stardust_build_fn build, void *context, int64_t milliseconds, int64_t *revision) {
	return libstardust_db_atomically(db, build, (uintptr_t)context, milliseconds, revision);
}

STARDUST_EXPORT stardust_result stardust_db_set_log(stardust_db db, stardust_log_fn log, void *context) {
	return libstardust_db_set_log(db, log, (uintptr_t)context);
}
