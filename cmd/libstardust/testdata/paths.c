/* Files by path, their history, and keys. */
#include "common.h"

static int has_code(const char *code, stardust_result result) {
	stardust_error error;
	int same = stardust_result_error(result, &error) != STARDUST_OK && strcmp(error.code, code) == 0;
	stardust_result_release(result);
	return same;
}

static stardust_result forget(stardust_db db, const char *text) {
	stardust_document options = dust(text);
	stardust_result result = stardust_db_forget(db, options, 0);
	stardust_document_release(options);
	return result;
}

static void files(stardust_db db) {
	stardust_stream stream = 0;
	char data[16];
	size_t count;

	OK(stardust_db_create_file(db, "/a/b", 0, &stream));
	OK(stardust_stream_write(stream, "one", 3));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_stream_read(stream, data, 1, &count));
	FAILS(STARDUST_NOT_FOUND, stardust_db_stat(db, "/a"));
	SAYS("name b kind file size 3", stardust_stream_finish(stream));
	stardust_stream_close(stream);

	/* An append does not undo a write that came between. */
	OK(stardust_db_create_file(db, "/a/b", STARDUST_APPEND, &stream));
	OK(stardust_db_write_file(db, "./a//b", "two", 3, STARDUST_APPEND));
	FAILS(STARDUST_CONFLICT, stardust_stream_finish(stream));
	stardust_stream_close(stream);

	OK(stardust_db_make_directory(db, "/a/c/d", STARDUST_RECURSIVE));
	OK(stardust_db_move(db, "/a/b", "/a/e", 0));
	SAYS("name e", stardust_db_list(db, "/a", "c", 1));
	SAYS("modified", stardust_db_stat(db, "/a/e"));
	OK(stardust_db_open_file(db, "/a/e", &stream));
	OK(stardust_stream_read(stream, data, sizeof data, &count));
	EXPECT(count == 6 && memcmp(data, "onetwo", 6) == 0);
	stardust_stream_close(stream);
}

static void refusals(stardust_db db) {
	static const char *odd[] = {NULL, "/a/../x", "/\xff", "/new/", "/new/.", "", "/"};
	stardust_stream stream = 0;
	size_t i;
	for (i = 0; i < sizeof odd / sizeof *odd; i++) {
		FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_write_file(db, odd[i], "x", 1, 0));
		FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_create_file(db, odd[i], 0, &stream));
		FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_move(db, "/a/e", odd[i], 0));
	}
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_write_file(db, "/x", NULL, 1, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_write_file(db, "/x", "x", 1, STARDUST_DIRECTORY));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_open_file(db, "/a/e", NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_remove(db, "/", STARDUST_RECURSIVE));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_move(db, "/a", "/a/c/a", 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_snapshot_stat(db, "/"));
	FAILS(STARDUST_INVALID_ARGUMENT, forget(db, "keepLast many"));
	FAILS(STARDUST_INVALID_ARGUMENT, forget(db, "keepWithin \"6m\""));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_forget(db, 0, 0));
	FAILS(STARDUST_NOT_FOUND, stardust_db_make_directory(db, "/x/y", 0));
	EXPECT(has_code("name_taken", stardust_db_write_file(db, "/a/e", "x", 1, STARDUST_EXCLUSIVE)));
	EXPECT(has_code("name_taken", stardust_db_move(db, "/a/e", "/a/c", STARDUST_EXCLUSIVE)));
	EXPECT(has_code("is_a_directory", stardust_db_open_file(db, "/a", &stream)));
	EXPECT(has_code("not_a_directory", stardust_db_stat(db, "/a/e/x")));
	EXPECT(has_code("not_empty", stardust_db_remove(db, "/a", STARDUST_DIRECTORY)));
	EXPECT(has_code("not_encrypted", stardust_db_add_passphrase(db, "secret", NULL)));
	EXPECT(stream == 0);
	SAYS("lastRevision 8", stardust_db_info(db));
}

static void shared_appends(stardust_db db) {
	stardust_stream stream = 0;
	OK(stardust_db_create_file(db, "/log", STARDUST_APPEND | STARDUST_SHARED, &stream));
	OK(stardust_stream_write(stream, "last", 4));
	OK(stardust_db_write_file(db, "/log", "first", 5, STARDUST_APPEND));
	SAYS("size 9", stardust_stream_finish(stream));
	stardust_stream_close(stream);
}

static void attribute_refusals(stardust_db db, const char *dir) {
	char path[4096];
	int64_t number = -1;
	stardust_document patch = dust("\"stardust/object/digest\" {#sha256 e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}");
	stardust_db bare = 0;

	FAILS(STARDUST_INVALID_ARGUMENT, stardust_stat(db, "/log", 0, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_stat(db, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_find_revision(db, NULL, &number));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_find_revision(db, "latest", NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_set_tag(db, NULL, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_remove_tag(db, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_import_path(db, dir, NULL, 0, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_patch(db, 1, 0, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_snapshot_attributes(db, 1));
	EXPECT(number == -1);

	snprintf(path, sizeof path, "%s/bare.stardust", dir);
	OK(stardust_db_open(path, 0, &bare));
	EXPECT(has_code("plugin_required", stardust_db_patch(bare, 1, patch, 0)));
	OK(stardust_db_close(bare));
	FAILS(STARDUST_CLOSED, stardust_db_patch(bare, 1, patch, 0));
	FAILS(STARDUST_CLOSED, stardust_db_attributes(bare, 1));
	FAILS(STARDUST_CLOSED, stardust_db_tags(bare));
	stardust_document_release(patch);
}

/* A close names the files that it drops, but not those that were finished or given up. */
static void unfinished(const char *path) {
	const char *names[] = {"/finished", "/closed", "/open", "/appended"};
	stardust_db db = open_objects(path);
	stardust_stream streams[4];
	stardust_result result;
	int i;
	for (i = 0; i < 4; i++) {
		OK(stardust_db_create_file(db, names[i], i == 3 ? STARDUST_APPEND : 0, &streams[i]));
		OK(stardust_stream_write(streams[i], "text", 4));
	}
	OK(stardust_stream_finish(streams[0]));
	stardust_stream_close(streams[1]);
	result = stardust_db_close(db);
	EXPECT(says("paths [/appended /open]", stardust_result_take_document(result)));
	EXPECT(has_code("not_finished", result));
	for (i = 0; i < 4; i++) stardust_stream_close(streams[i]);
	db = open_objects(path);
	FAILS(STARDUST_NOT_FOUND, stardust_db_stat(db, "/open"));
	OK(stardust_db_close(db));
}

void paths(const char *dir, const char *argument) {
	uint64_t handles = stardust_live_handles();
	char path[4096];
	stardust_db db;
	(void)argument;

	snprintf(path, sizeof path, "%s/paths.stardust", dir);
	db = open_objects(path);
	files(db);
	refusals(db);
	OK(stardust_db_remove(db, "/a", STARDUST_RECURSIVE));
	SAYS("since 8 until 9 removed true", stardust_db_history(db, "/a/e"));
	SAYS("kept 1 forgotten 4", forget(db, "keepLast 1"));
	SAYS("[]", stardust_db_history(db, "/a/e"));
	SAYS("sizeAfter", stardust_db_compact(db, 0));
	SAYS("[]", stardust_db_keys(db));
	shared_appends(db);
	attribute_refusals(db, dir);
	OK(stardust_db_close(db));
	FAILS(STARDUST_CLOSED, stardust_db_stat(db, "/"));
	FAILS(STARDUST_CLOSED, stardust_db_keys(db));
	unfinished(path);
	EXPECT(stardust_live_handles() == handles);
}
