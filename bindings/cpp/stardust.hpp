// stardust.hpp - the Stardust C library for C++23, in one header.
//
// Every class owns one handle of stardust.h, can be moved and not copied, and
// ends the handle when it goes. Calls that fail throw stardust::Error. What the C
// header says of threads and lifetimes holds here, too; an object of a class is
// used by one thread at a time, as a std::string is, unless its calls are const.
#ifndef STARDUST_HPP
#define STARDUST_HPP

#include <stardust.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace stardust {

// Error is what went wrong.
class Error : public std::runtime_error {
public:
	Error(const stardust_error &e)
	    : std::runtime_error(e.message), status(e.status), code(e.code), operation(e.operation) {}

	stardust_status status;
	std::string code;      // such as "name_taken", or empty
	std::string operation; // such as "objects.create"
};

// Handle owns a handle and ends it with End.
template <typename T, stardust_status (*End)(T)>
class Handle {
public:
	Handle() = default;
	explicit Handle(T handle) : handle_(handle) {}
	Handle(Handle &&other) noexcept : handle_(std::exchange(other.handle_, 0)) {}
	Handle &operator=(Handle &&other) noexcept {
		std::swap(handle_, other.handle_);
		return *this;
	}
	Handle(const Handle &) = delete;
	Handle &operator=(const Handle &) = delete;
	~Handle() { end(); }

	// get returns the handle for calls of the C library.
	T get() const { return handle_; }
	// out returns where a C call may put a new handle.
	T *out() {
		end();
		return &handle_;
	}
	// release gives the handle up without ending it.
	T release() noexcept { return std::exchange(handle_, 0); }
	// end ends the handle now.
	void end() noexcept {
		if (T handle = std::exchange(handle_, 0)) End(handle);
	}
	explicit operator bool() const { return handle_ != 0; }

private:
	T handle_ = 0;
};

// check throws when a call failed, and returns its document, if it has one.
inline stardust_document check(stardust_result result) {
	if (result == 0) return 0;
	Handle<stardust_result, stardust_result_release> owned(result);
	stardust_error error;
	if (stardust_result_error(result, &error) != STARDUST_OK) throw Error(error);
	return stardust_result_take_document(result);
}

// Document is an immutable value.
class Document {
public:
	Document() = default; // none
	explicit Document(stardust_document handle) : handle_(handle) {}
	// Of DUST, or JSON, which every DUST reader reads.
	Document(std::string_view text) { check(stardust_document_parse(text.data(), text.size(), STARDUST_DUST, handle_.out())); }
	Document(const char *text) : Document(std::string_view(text)) {}
	Document(const std::string &text) : Document(std::string_view(text)) {}

	// The views last as long as the document.
	std::string_view dust() const { return text(STARDUST_DUST); }
	std::string_view json() const { return text(STARDUST_JSON); }
	std::string_view indented() const { return text(STARDUST_JSON_INDENTED); }

	stardust_document get() const { return handle_.get(); }

private:
	std::string_view text(stardust_format format) const {
		const char *text;
		size_t length;
		check(stardust_document_text(get(), format, &text, &length));
		return {text, length};
	}
	Handle<stardust_document, stardust_document_release> handle_;
};

// Stream is an upload or a reader.
class Stream {
public:
	explicit Stream(stardust_stream handle) : handle_(handle) {}

	void write(std::string_view bytes) { check(stardust_stream_write(get(), bytes.data(), bytes.size())); }
	// finish publishes what was written.
	Document finish() { return Document(check(stardust_stream_finish(get()))); }
	// read returns how many bytes came; fewer than length only at the end.
	size_t read(void *buffer, size_t length) {
		size_t count = 0;
		check(stardust_stream_read(get(), buffer, length, &count));
		return count;
	}
	size_t read_at(void *buffer, size_t length, int64_t offset) const {
		size_t count = 0;
		check(stardust_stream_read_at(get(), buffer, length, offset, &count));
		return count;
	}
	int64_t seek(int64_t offset, stardust_whence whence = STARDUST_SEEK_START) {
		int64_t position = 0;
		check(stardust_stream_seek(get(), offset, whence, &position));
		return position;
	}
	int64_t size() const {
		int64_t size = 0;
		check(stardust_stream_size(get(), &size));
		return size;
	}
	stardust_stream get() const { return handle_.get(); }

private:
	Handle<stardust_stream, stardust_stream_close> handle_;
};

// Cancel stops calls from another thread.
class Cancel {
public:
	Cancel() : handle_(stardust_cancel_new()) {}
	void now() const { stardust_cancel_now(handle_.get()); }
	stardust_cancel get() const { return handle_.get(); }

private:
	Handle<stardust_cancel, stardust_cancel_release> handle_;
};

// Watch follows a long call. Its functions run on the calling thread; to return
// false stops the call, and so does to throw, which the call passes on.
struct Watch {
	std::function<bool(const stardust_progress &)> progress;
	std::function<bool(std::string_view path, bool skipped, const Error &)> problem;
	const Cancel *cancel = nullptr;
};

// Watching is a Watch as C sees it, for the time of one call.
class Watching {
public:
	explicit Watching(const Watch &watch) : watch_(watch) {
		if (watch.progress) c_.progress = on_progress;
		if (watch.problem) c_.problem = on_problem;
		c_.context = this;
		if (watch.cancel != nullptr) c_.cancel = watch.cancel->get();
	}
	Document run(const std::function<stardust_result(const stardust_watch *)> &call) {
		stardust_result result = call(&c_);
		if (thrown_) {
			stardust_result_release(result);
			std::rethrow_exception(thrown_);
		}
		return Document(check(result));
	}

private:
	template <typename F>
	int guarded(F f) noexcept {
		try {
			return f() ? 0 : 1;
		} catch (...) {
			thrown_ = std::current_exception();
			return 1;
		}
	}
	static int on_progress(void *context, const stardust_progress *now) {
		auto *self = static_cast<Watching *>(context);
		return self->guarded([&] { return self->watch_.progress(*now); });
	}
	static int on_problem(void *context, const char *path, int skipped, const stardust_error *error) {
		auto *self = static_cast<Watching *>(context);
		return self->guarded([&] { return self->watch_.problem(path, skipped != 0, Error(*error)); });
	}
	const Watch &watch_;
	stardust_watch c_{};
	std::exception_ptr thrown_;
};

// c_path returns a path for the C library, which would cut it short at a NUL.
inline const char *c_path(const std::string &path) {
	if (path.find('\0') != std::string::npos) throw Error({STARDUST_INVALID_ARGUMENT, "", "", "invalid_argument: path: has a NUL byte"});
	return path.c_str();
}

// Version is the content of a file, and the revision that a write can expect.
struct Version {
	std::string content;
	int64_t revision = 0;
};

// read_with reads a whole file by the C function for a handle.
inline Version read_with(decltype(stardust_db_read_file) *read, uint64_t handle, const std::string &path) {
	std::string content;
	stardust_version version{4096, 0};
	while (static_cast<size_t>(version.size) > content.size()) {
		content.resize(static_cast<size_t>(version.size));
		check(read(handle, c_path(path), content.data(), content.size(), &version));
	}
	content.resize(static_cast<size_t>(version.size));
	return {std::move(content), version.revision};
}

// Search is a running query, which gives its matches a page at a time.
class Search {
public:
	explicit Search(stardust_search handle) : handle_(handle) {}

	// done reports whether next has given the last page.
	bool done() const { return last_ != 0; }
	// next returns a JSON array of matches, which may be empty. The text lasts until the next call.
	std::string_view next() {
		const char *matches;
		check(stardust_search_next(handle_.get(), &matches, &last_));
		return matches;
	}

private:
	Handle<stardust_search, stardust_search_release> handle_;
	int last_ = 0;
};

// Queries are the calls that a Database, a Snapshot and a Batch have for searching by
// attributes. The filter and the options are those of stardust_find.
template <typename View>
class Queries {
public:
	// find begins to search the nodes at and beneath a path.
	Search find(const std::string &path, const Document &filter = {}, const Document &options = {}) const {
		stardust_search search = 0;
		check(stardust_find(view(), c_path(path), text(filter).c_str(), text(options).c_str(), &search));
		return Search(search);
	}
	// count returns the number of all matches.
	int64_t count(const std::string &path, const Document &filter = {}, const Document &options = {}, const Cancel *cancel = nullptr) const {
		int64_t total = 0;
		check(stardust_count(view(), c_path(path), text(filter).c_str(), text(options).c_str(), 0, cancel != nullptr ? cancel->get() : 0, &total));
		return total;
	}
	// facets returns an attribute's values among the matches, each with its count, the commonest first.
	Document facets(const std::string &attribute, const std::string &path, const Document &filter = {}, const Document &options = {}, const Cancel *cancel = nullptr) const {
		return Document(check(stardust_facets(view(), c_path(attribute), c_path(path), text(filter).c_str(), text(options).c_str(), 0, cancel != nullptr ? cancel->get() : 0)));
	}

private:
	stardust_view view() const { return static_cast<const View *>(this)->get(); }
	static std::string text(const Document &object) { return std::string(object.get() != 0 ? object.json() : "{}"); }
};

// Snapshot is the tree at a revision.
class Snapshot : public Queries<Snapshot> {
public:
	explicit Snapshot(stardust_snapshot handle) : handle_(handle) {}
	int64_t revision() const {
		int64_t revision = 0;
		check(stardust_snapshot_revision(get(), &revision));
		return revision;
	}
	Document call(const char *operation, const Document &request) const {
		stardust_document document = 0;
		check(stardust_snapshot_call(get(), "objects", operation, request.get(), &document));
		return Document(document);
	}
	Version read_file(const std::string &path) const { return read_with(stardust_snapshot_read_file, get(), path); }
	Document stat(const std::string &path) const { return Document(check(stardust_snapshot_stat(get(), c_path(path)))); }
	Document list(const std::string &path) const { return list(path, "", 0); }
	Document list(const std::string &path, const std::string &after, size_t limit) const {
		return Document(check(stardust_snapshot_list(get(), c_path(path), c_path(after), limit)));
	}
	Document export_to(int64_t entity, const std::string &to, const Document &options = {}, const Watch &watch = {}) const {
		return Watching(watch).run([&](auto *w) { return stardust_snapshot_export(get(), entity, to.c_str(), options.get(), w); });
	}
	stardust_snapshot get() const { return handle_.get(); }

private:
	Handle<stardust_snapshot, stardust_snapshot_release> handle_;
};

// Batch is a transaction: edits that commit makes one revision. One that goes without
// a commit changes nothing. Flags, expected revisions and entities are those of stardust.h.
class Batch : public Queries<Batch> {
public:
	explicit Batch(stardust_batch handle) : handle_(handle) {}

	// These see one revision with the batch's edits. The commit checks what they saw.
	Version read_file(const std::string &path) { return read_with(stardust_batch_read_file, get(), path); }
	Document stat(const std::string &path) { return Document(check(stardust_batch_stat(get(), c_path(path)))); }
	Document attributes(const std::string &path) { return Document(check(stardust_batch_attributes(get(), c_path(path)))); }
	Document list(const std::string &path) { return Document(check(stardust_batch_list(get(), c_path(path)))); }
	Stream open_file(const std::string &path) {
		stardust_stream stream = 0;
		check(stardust_batch_open_file(get(), c_path(path), &stream));
		return Stream(stream);
	}

	void write_file(const std::string &path, std::string_view bytes, stardust_flags flags = 0, int64_t expected = 0, int64_t entity = 0) {
		check(stardust_batch_write_file_if_entity(get(), c_path(path), bytes.data(), bytes.size(), flags, expected, entity));
	}
	// create_file returns a stream whose finish adds the file.
	Stream create_file(const std::string &path, stardust_flags flags = 0, int64_t expected = 0, int64_t entity = 0) {
		stardust_stream stream = 0;
		check(stardust_batch_create_file_if_entity(get(), c_path(path), flags, expected, entity, &stream));
		return Stream(stream);
	}
	void make_directory(const std::string &path, stardust_flags flags = 0) { check(stardust_batch_make_directory(get(), c_path(path), flags)); }
	void move(const std::string &from, const std::string &to, stardust_flags flags = 0, int64_t expected = 0) {
		check(stardust_batch_move(get(), c_path(from), c_path(to), flags, expected));
	}
	void remove(const std::string &path, stardust_flags flags = 0, int64_t expected = 0, int64_t entity = 0) {
		check(stardust_batch_remove_if_entity(get(), c_path(path), flags, expected, entity));
	}
	void patch(const std::string &path, const Document &patch, int64_t expected = 0) {
		check(stardust_batch_patch(get(), c_path(path), patch.get(), expected));
	}
	void require(const std::string &path, int64_t revision) { check(stardust_batch_require(get(), c_path(path), revision)); }
	void require_free(const std::string &path) { check(stardust_batch_require_free(get(), c_path(path))); }
	// commit returns the revision, or 0 if nothing changed.
	int64_t commit() {
		int64_t revision = 0;
		check(stardust_batch_commit(get(), &revision));
		return revision;
	}

	stardust_batch get() const { return handle_.get(); }

private:
	friend class Database;
	Handle<stardust_batch, stardust_batch_release> handle_;
};

// Hold refuses all writes while it is there.
using Hold = Handle<stardust_hold, stardust_hold_release>;

// Database is an open database. All its calls but close may run at once.
class Database : public Queries<Database> {
public:
	explicit Database(const std::string &path, const Document &options = "plugins {objects {}}") {
		check(stardust_db_open(path.c_str(), options.get(), &handle_));
	}
	// temporary opens a new database for a test, which is removed when it is closed.
	static Database temporary() { return Database("", "plugins {objects {}} temporary true"); }
	Database(Database &&other) noexcept : handle_(std::exchange(other.handle_, 0)) {}
	Database &operator=(Database &&other) noexcept {
		std::swap(handle_, other.handle_);
		return *this;
	}
	// Use close to learn whether all went well.
	~Database() {
		if (handle_ != 0) stardust_result_release(stardust_db_close(handle_));
	}
	void close() { check(stardust_db_close(std::exchange(handle_, 0))); }

	// call runs an operation of the objects plugin.
	Document call(const char *operation, const Document &request) const {
		stardust_document document = 0;
		check(stardust_db_call(handle_, "objects", operation, request.get(), &document));
		return Document(document);
	}
	Version read_file(const std::string &path) const { return read_with(stardust_db_read_file, handle_, path); }
	Document stat(const std::string &path) const { return Document(check(stardust_db_stat(handle_, c_path(path)))); }
	// list returns all nodes of a directory, at one revision.
	Document list(const std::string &path) const { return list(path, "", 0); }
	// This one returns those behind the name after, at most limit; 0 means all.
	Document list(const std::string &path, const std::string &after, size_t limit) const {
		return Document(check(stardust_db_list(handle_, c_path(path), c_path(after), limit)));
	}
	Document write_file(const std::string &path, std::string_view bytes, stardust_flags flags = 0, int64_t expected = 0, int64_t entity = 0) const {
		return Document(check(stardust_db_write_file_if_entity(handle_, c_path(path), bytes.data(), bytes.size(), flags, expected, entity)));
	}
	Document move(const std::string &from, const std::string &to, stardust_flags flags = 0, int64_t expected = 0) const {
		return Document(check(stardust_db_move_if(handle_, c_path(from), c_path(to), flags, expected)));
	}
	void remove(const std::string &path, stardust_flags flags = 0, int64_t expected = 0, int64_t entity = 0) const {
		check(stardust_db_remove_if_entity(handle_, c_path(path), flags, expected, entity));
	}
	Batch batch(const Cancel *cancel = nullptr) const {
		stardust_batch batch = 0;
		check(stardust_db_batch(handle_, cancel != nullptr ? cancel->get() : 0, &batch));
		return Batch(batch);
	}
	// exclusive_batch waits for its turn, and then keeps all other writers waiting: see
	// stardust_db_batch_exclusive.
	Batch exclusive_batch(std::chrono::milliseconds timeout = {}, const Cancel *cancel = nullptr) const {
		stardust_batch batch = 0;
		check(stardust_db_batch_exclusive(handle_, cancel != nullptr ? cancel->get() : 0, timeout.count(), &batch));
		return Batch(batch);
	}
	// atomically waits for its turn, calls build once with a batch, and commits that: see
	// stardust_db_atomically. What build throws ends it, and is passed on.
	int64_t atomically(const std::function<void(Batch &)> &build, std::chrono::milliseconds timeout = {}) const {
		Building building{build, nullptr};
		int64_t revision = 0;
		stardust_result result = stardust_db_atomically(handle_, Building::run, &building, timeout.count(), &revision);
		if (building.thrown) {
			stardust_result_release(result);
			std::rethrow_exception(building.thrown);
		}
		check(result);
		return revision;
	}
	Stream upload() const { return stream("upload", {}); }
	Stream open(const Document &request) const { return stream("open", request); }
	Document info() const { return Document(check(stardust_db_info(handle_))); }
	// set_retention stores the policy that the option maintain applies.
	void set_retention(const Document &policy) const { check(stardust_db_set_retention(handle_, policy.get())); }
	Document retention() const { return Document(check(stardust_db_retention(handle_))); }
	void remove_retention() const { check(stardust_db_remove_retention(handle_)); }
	Document forget(const Document &options, const Cancel *cancel = nullptr) const {
		return Document(check(stardust_db_forget(handle_, options.get(), cancel != nullptr ? cancel->get() : 0)));
	}
	// erase removes a literal path from every revision, and its bytes from the file.
	Document erase(const std::string &path, const Document &options = {}, const Cancel *cancel = nullptr) const {
		return Document(check(stardust_db_erase(handle_, c_path(path), options.get(), cancel != nullptr ? cancel->get() : 0)));
	}
	// changes waits for commits after a revision. A negative timeout has no end.
	Document changes(const std::string &path, int64_t after, std::chrono::milliseconds timeout, const Cancel *cancel = nullptr) const {
		return Document(check(stardust_db_changes(handle_, c_path(path), after, timeout.count(), cancel != nullptr ? cancel->get() : 0)));
	}
	// set_log has a function called on any thread: see stardust_log_fn.
	void set_log(stardust_log_fn log, void *context) const { check(stardust_db_set_log(handle_, log, context)); }
	Hold hold_writes() const {
		Hold hold;
		check(stardust_db_hold_writes(handle_, 0, hold.out()));
		return hold;
	}
	Snapshot as_of(int64_t revision) const {
		stardust_snapshot snapshot = 0;
		check(stardust_db_as_of(handle_, revision, &snapshot));
		return Snapshot(snapshot);
	}
	Snapshot snapshot() const {
		stardust_snapshot snapshot = 0;
		check(stardust_db_snapshot(handle_, &snapshot));
		return Snapshot(snapshot);
	}
	void backup(const std::string &path, const Watch &watch = {}) const {
		Watching(watch).run([&](auto *w) { return stardust_db_backup(handle_, path.c_str(), w); });
	}
	Document check_all(const Watch &watch = {}) const {
		return Watching(watch).run([&](auto *w) { return stardust_db_check(handle_, w); });
	}
	Document import_from(const std::string &from, int64_t into = 0, const Document &options = {}, const Watch &watch = {}) const {
		return Watching(watch).run([&](auto *w) { return stardust_db_import(handle_, from.c_str(), into, options.get(), w); });
	}
	Document export_to(int64_t entity, const std::string &to, const Document &options = {}, const Watch &watch = {}) const {
		return Watching(watch).run([&](auto *w) { return stardust_db_export(handle_, entity, to.c_str(), options.get(), w); });
	}
	stardust_db get() const { return handle_; }

private:
	struct Building {
		const std::function<void(Batch &)> &build;
		std::exception_ptr thrown;

		static stardust_result run(void *context, stardust_batch handle) noexcept {
			auto *self = static_cast<Building *>(context);
			Batch batch(handle);
			self->thrown = nullptr;
			try {
				self->build(batch);
			} catch (...) {
				self->thrown = std::current_exception();
			}
			batch.handle_.release(); // it is the library's
			// This call fails, and with the batch's own error if that has ended it.
			return self->thrown ? stardust_batch_require(handle, nullptr, 0) : 0;
		}
	};
	Stream stream(const char *operation, const Document &request) const {
		stardust_stream stream = 0;
		check(stardust_db_plugin_stream_open(handle_, "objects", operation, request.get(), &stream));
		return Stream(stream);
	}
	stardust_db handle_ = 0;
};

} // namespace stardust

#endif
