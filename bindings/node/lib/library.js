// The functions and structures of stardust.h, by koffi.
"use strict";

/** @typedef {ReturnType<import("koffi").LibraryHandle["func"]>} KoffiFunction */
const koffi = require("koffi");
const { load } = require("./load.js");

const library = load();

/**
 * Returns a named type, which it defines once. koffi keeps names when this module is loaded again, as by Jest.
 * @param {string} name
 * @param {string | Record<string, string | koffi.TypeObject>} definition a prototype, or a structure's members
 */
function type(name, definition) {
  try {
    return koffi.type(name);
  } catch {
    return typeof definition === "string" ? koffi.proto(definition) : koffi.struct(name, definition);
  }
}

const CError = type("stardust_error", { status: "int32_t", code: "const char *", operation: "const char *", message: "const char *" });
const CProgress = type("stardust_progress", {
  directories: "int64_t", files: "int64_t", chunks: "int64_t", totalChunks: "int64_t", bytes: "int64_t", totalBytes: "int64_t",
});
const ProgressFn = type("stardust_progress_fn", "int stardust_progress_fn(void *context, const stardust_progress *progress)");
const ProblemFn = type("stardust_problem_fn", "int stardust_problem_fn(void *context, const char *path, int skipped, const stardust_error *error)");
type("stardust_watch", { progress: koffi.pointer(ProgressFn), problem: koffi.pointer(ProblemFn), context: "void *", cancel: "uint64_t" });

const version = library.func("uint32_t stardust_abi_version()")();
if (version < 2001 || version >= 3000) {
  throw new Error(`libstardust has the interface ${version}; this package needs 2001 to 2999`);
}

/**
 * The functions, without "stardust_" in their names.
 * @type {Record<string, KoffiFunction>}
 */
const c = {};
for (const declaration of [
  "uint32_t stardust_abi_version()",
  "uint64_t stardust_live_handles()",
  "const char *stardust_status_name(int32_t status)",
  "int32_t stardust_result_error(uint64_t result, _Out_ stardust_error *error)",
  "uint64_t stardust_result_take_document(uint64_t result)",
  "int32_t stardust_result_release(uint64_t result)",
  "uint64_t stardust_document_parse(const void *data, size_t length, int32_t format, _Out_ uint64_t *document)",
  "uint64_t stardust_document_text(uint64_t document, int32_t format, _Out_ const char **text, void *length)",
  "int32_t stardust_document_release(uint64_t document)",
  "uint64_t stardust_db_open_until(const char *path, uint64_t options, uint64_t cancel, _Out_ uint64_t *db)",
  "uint64_t stardust_db_close(uint64_t db)",
  "uint64_t stardust_db_call(uint64_t db, const char *plugin, const char *operation, uint64_t request, _Out_ uint64_t *document)",
  "uint64_t stardust_db_plugin_stream_open(uint64_t db, const char *plugin, const char *operation, uint64_t request, _Out_ uint64_t *stream)",
  "uint64_t stardust_db_info(uint64_t db)",
  "uint64_t stardust_db_hold_writes(uint64_t db, uint64_t cancel, _Out_ uint64_t *hold)",
  "int32_t stardust_hold_release(uint64_t hold)",
  "uint64_t stardust_db_backup(uint64_t db, const char *path, const stardust_watch *watch)",
  "uint64_t stardust_db_check(uint64_t db, const stardust_watch *watch)",
  "uint64_t stardust_db_import(uint64_t db, const char *from, int64_t into, uint64_t options, const stardust_watch *watch)",
  "uint64_t stardust_db_import_path(uint64_t db, const char *from, const char *into, uint64_t options, const stardust_watch *watch)",
  "uint64_t stardust_db_list(uint64_t db, const char *path, const char *after, size_t limit)",
  "uint64_t stardust_db_open_file(uint64_t db, const char *path, _Out_ uint64_t *stream)",
  "uint64_t stardust_db_create_file_with_attributes(uint64_t db, const char *path, uint32_t flags, int64_t expected, int64_t entity, const char *attributes, _Out_ uint64_t *stream)",
  "uint64_t stardust_db_write_file_with_attributes(uint64_t db, const char *path, const void *data, size_t length, uint32_t flags, int64_t expected, int64_t entity, const char *attributes)",
  "uint64_t stardust_db_make_directory(uint64_t db, const char *path, uint32_t flags)",
  "uint64_t stardust_db_move_if(uint64_t db, const char *from, const char *to, uint32_t flags, int64_t expected)",
  "uint64_t stardust_db_remove_if_entity(uint64_t db, const char *path, uint32_t flags, int64_t expected, int64_t entity)",
  "uint64_t stardust_db_attributes(uint64_t db, int64_t entity)",
  "uint64_t stardust_db_patch(uint64_t db, int64_t entity, uint64_t patch, int64_t expected_revision)",
  "uint64_t stardust_db_find_revision(uint64_t db, const char *name, _Out_ int64_t *revision)",
  "uint64_t stardust_db_set_tag(uint64_t db, const char *name, int64_t revision)",
  "uint64_t stardust_db_remove_tag(uint64_t db, const char *name)",
  "uint64_t stardust_db_tags(uint64_t db)",
  "uint64_t stardust_count(uint64_t view, const char *path, const char *filter, const char *options, uint32_t flags, uint64_t cancel, void *count)",
  "uint64_t stardust_facets(uint64_t view, const char *attribute, const char *path, const char *filter, const char *options, uint32_t flags, uint64_t cancel)",
  "uint64_t stardust_find(uint64_t view, const char *path, const char *filter, const char *options, _Out_ uint64_t *search)",
  "uint64_t stardust_search_next(uint64_t search, _Out_ const char **matches, _Out_ int *last)",
  "int32_t stardust_search_release(uint64_t search)",
  "uint64_t stardust_db_copy(uint64_t db, const char *from, const char *to, uint64_t source, uint32_t flags, uint64_t cancel)",
  "uint64_t stardust_batch_copy(uint64_t batch, const char *from, const char *to, uint64_t source, uint32_t flags)",
  "uint64_t stardust_batch_set_message(uint64_t batch, const char *message)",
  "uint64_t stardust_db_restore(uint64_t db, const char *path, uint64_t source, uint32_t flags, uint64_t cancel)",
  "uint64_t stardust_db_diff(uint64_t db, const char *path, uint64_t before, uint64_t after, uint64_t cancel)",
  "uint64_t stardust_db_log(uint64_t db, const char *path, int64_t before, size_t limit, uint64_t cancel)",
  "int64_t stardust_db_last_commit(uint64_t bound)",
  "uint64_t stardust_db_branch(uint64_t db, const char *from, const char *to, const char *tag, uint64_t cancel)",
  "uint64_t stardust_db_merge(uint64_t db, const char *from, const char *into, const char *options, uint64_t cancel)",
  "uint64_t stardust_batch_merge(uint64_t batch, const char *from, const char *into, const char *options)",
  "uint64_t stardust_db_take_back(uint64_t db, const char *path, const char *name, uint64_t cancel)",
  "uint64_t stardust_db_take_back_dry_run(uint64_t db, const char *path, const char *name, uint64_t cancel)",
  "uint64_t stardust_batch_branch(uint64_t batch, const char *from, const char *to, const char *tag)",
  "uint64_t stardust_db_branches(uint64_t db, uint64_t cancel)",
  "uint64_t stardust_batch_branches(uint64_t batch)",
  "uint64_t stardust_db_delete_branch(uint64_t db, const char *path, uint32_t flags, uint64_t cancel)",
  "uint64_t stardust_batch_delete_branch(uint64_t batch, const char *path, uint32_t flags)",
  "uint64_t stardust_db_history(uint64_t db, const char *path)",
  "uint64_t stardust_db_forget(uint64_t db, uint64_t options, uint64_t cancel)",
  "uint64_t stardust_db_set_retention(uint64_t db, uint64_t policy)",
  "uint64_t stardust_db_retention(uint64_t db)",
  "uint64_t stardust_db_remove_retention(uint64_t db)",
  "uint64_t stardust_db_erase(uint64_t db, const char *path, uint64_t options, uint64_t cancel)",
  "uint64_t stardust_db_changes(uint64_t db, const char *path, int64_t after, int64_t milliseconds, uint64_t cancel)",
  "uint64_t stardust_db_take_log(uint64_t db)",
  "uint64_t stardust_db_compact(uint64_t db, uint64_t cancel)",
  "uint64_t stardust_db_keys(uint64_t db)",
  "uint64_t stardust_db_add_passphrase(uint64_t db, const char *passphrase, const char *label)",
  "uint64_t stardust_db_add_recipient(uint64_t db, const char *recipient)",
  "uint64_t stardust_db_remove_key(uint64_t db, int32_t number)",
  "uint64_t stardust_snapshot_resolve(uint64_t snapshot, const char *path, _Out_ int64_t *entity)",
  "uint64_t stardust_snapshot_attributes(uint64_t snapshot, int64_t entity)",
  "uint64_t stardust_snapshot_list(uint64_t snapshot, const char *path, const char *after, size_t limit)",
  "uint64_t stardust_snapshot_open_file(uint64_t snapshot, const char *path, _Out_ uint64_t *stream)",
  "uint64_t stardust_db_as_of(uint64_t db, int64_t revision, _Out_ uint64_t *snapshot)",
  "uint64_t stardust_db_snapshot(uint64_t db, _Out_ uint64_t *snapshot)",
  "uint64_t stardust_snapshot_revision(uint64_t snapshot, _Out_ int64_t *revision)",
  "uint64_t stardust_snapshot_call(uint64_t snapshot, const char *plugin, const char *operation, uint64_t request, _Out_ uint64_t *document)",
  "uint64_t stardust_snapshot_export(uint64_t snapshot, int64_t entity, const char *to, uint64_t options, const stardust_watch *watch)",
  "int32_t stardust_snapshot_release(uint64_t snapshot)",
  "uint64_t stardust_stream_write(uint64_t stream, const void *data, size_t length)",
  "uint64_t stardust_stream_finish(uint64_t stream)",
  "uint64_t stardust_stream_read(uint64_t stream, void *buffer, size_t length, _Out_ size_t *count)",
  "uint64_t stardust_stream_read_at(uint64_t stream, void *buffer, size_t length, int64_t offset, _Out_ size_t *count)",
  "uint64_t stardust_stream_seek(uint64_t stream, int64_t offset, int32_t whence, _Out_ int64_t *position)",
  "uint64_t stardust_stream_size(uint64_t stream, _Out_ int64_t *size)",
  "int32_t stardust_stream_close(uint64_t stream)",
  "uint64_t stardust_batch_create_file_with_attributes(uint64_t batch, const char *path, uint32_t flags, int64_t expected, int64_t entity, const char *attributes, _Out_ uint64_t *stream)",
  "uint64_t stardust_batch_write_file_with_attributes(uint64_t batch, const char *path, const void *data, size_t length, uint32_t flags, int64_t expected, int64_t entity, const char *attributes)",
  "uint64_t stardust_batch_write_published_with_attributes(uint64_t batch, const char *path, const char *digest, uint32_t flags, int64_t expected, int64_t entity, const char *attributes)",
  "uint64_t stardust_batch_make_directory(uint64_t batch, const char *path, uint32_t flags)",
  "uint64_t stardust_batch_move(uint64_t batch, const char *from, const char *to, uint32_t flags, int64_t expected)",
  "uint64_t stardust_batch_remove_if_entity(uint64_t batch, const char *path, uint32_t flags, int64_t expected, int64_t entity)",
  "uint64_t stardust_batch_patch(uint64_t batch, const char *path, uint64_t patch, int64_t expected)",
  "uint64_t stardust_batch_require(uint64_t batch, const char *path, int64_t revision)",
  "uint64_t stardust_batch_require_free(uint64_t batch, const char *path)",
  "uint64_t stardust_batch_commit(uint64_t batch, void *revision)",
  "uint64_t stardust_batch_attributes(uint64_t batch, const char *path)",
  "uint64_t stardust_batch_list_page(uint64_t batch, const char *path, const char *after, size_t limit)",
  "uint64_t stardust_batch_open_file(uint64_t batch, const char *path, _Out_ uint64_t *stream)",
  "uint64_t stardust_batch_read_file(uint64_t batch, const char *path, void *buffer, size_t length, void *version)",
  "uint64_t stardust_db_batch_exclusive(uint64_t db, uint64_t cancel, int64_t milliseconds, void *batch)",
  "uint64_t stardust_db_as_of_name(uint64_t db, const char *name, _Out_ uint64_t *snapshot)",
  "uint64_t stardust_db_path_attributes(uint64_t db, const char *path)",
  "uint64_t stardust_snapshot_path_attributes(uint64_t snapshot, const char *path)",
  "uint64_t stardust_db_patch_path(uint64_t db, const char *path, uint64_t patch, int64_t expected_revision)",
  "uint64_t stardust_readlink(uint64_t view, const char *path)",
  "uint64_t stardust_snapshot_prefetch_all(uint64_t snapshot, uint64_t paths, const stardust_watch *watch)",
  "uint64_t stardust_stat(uint64_t view, const char *path, uint32_t flags, void *node)",
  "uint64_t stardust_db_bind(uint64_t db, uint64_t cancel, uint32_t flags, _Out_ uint64_t *bound)",
  "uint64_t stardust_db_plugin_call(uint64_t db, const char *plugin, const char *operation, uint64_t request)",
  "int stardust_db_is_live(uint64_t db)",
  "int stardust_db_is_consistent(uint64_t db)",
  "int32_t stardust_db_hurry(uint64_t db)",
  "int32_t stardust_db_leave(uint64_t db)",
  "int stardust_result_poll(_Inout_ uint64_t *result)",
  "uint64_t stardust_jobs_wait(uint64_t seen, int64_t milliseconds)",
  "uint64_t stardust_jobs_ended(uint64_t number)",
  "int32_t stardust_batch_release(uint64_t batch)",
  "uint64_t stardust_db_batch(uint64_t db, uint64_t cancel, _Out_ uint64_t *batch)",
  "uint64_t stardust_db_read_file(uint64_t db, const char *path, void *buffer, size_t length, void *version)",
  "uint64_t stardust_snapshot_read_file(uint64_t snapshot, const char *path, void *buffer, size_t length, void *version)",
  "uint64_t stardust_cancel_of_thread()",
  "uint64_t stardust_cancel_new()",
  "int32_t stardust_cancel_now(uint64_t cancel)",
  "int32_t stardust_cancel_release(uint64_t cancel)",
]) {
  const name = declaration.slice(declaration.indexOf("stardust_") + "stardust_".length, declaration.indexOf("("));
  c[name] = library.func(declaration);
}

const Format = { DUST: 0, JSON: 1 };
const Flag = {
  EXCLUSIVE: 1, APPEND: 2, RECURSIVE: 4, DIRECTORY: 8, SHARED: 16, IF_EXISTS: 32, BACKGROUND: 64, AT_ONCE: 128, EXACT: 512, FORCE: 4096,
};

module.exports = { CError, CProgress, Flag, Format, ProblemFn, ProgressFn, c };
