/* A lost file and a full disk: writes fail with STARDUST_IO, and nothing
 * that was committed is lost. */
#include "common.h"

#include <signal.h>
#include <sys/resource.h>

/* Writes work again, and the file has exactly those that succeeded. */
static void recovers(stardust_db db, const char *file) {
	stardust_document report;
	const char *text;
	OK(call(db, "create", "[{name after}]"));
	stardust_document_release(publish(db, "content", 7));
	OK(stardust_db_close(db));

	db = open_objects(file);
	FAILS(STARDUST_CONFLICT, call(db, "create", "[{name before}]"));
	FAILS(STARDUST_CONFLICT, call(db, "create", "[{name after}]"));
	OK(call(db, "create", "[{name refused}]"));
	report = TAKE(stardust_db_check(db, NULL));
	OK(stardust_document_text(report, STARDUST_JSON, &text, NULL));
	EXPECT(strstr(text, "\"damaged\":0,") != NULL);
	stardust_document_release(report);
	OK(stardust_db_close(db));
}

static void lost_file(const char *dir) {
	char file[4096], moved[4096];
	stardust_db db;
	stardust_result result;
	stardust_error error;
	snprintf(file, sizeof file, "%s/lost.stardust", dir);
	snprintf(moved, sizeof moved, "%s/moved.stardust", dir);
	db = open_objects(file);
	OK(call(db, "create", "[{name before}]"));

	EXPECT(rename(file, moved) == 0);
	result = call(db, "create", "[{name refused}]");
	EXPECT(stardust_result_error(result, &error) == STARDUST_IO);
	EXPECT(strstr(error.message, "put it back at") != NULL);
	stardust_result_release(result);

	EXPECT(rename(moved, file) == 0);
	recovers(db, file);
}

/* A limit on the size of files stands in for a full disk, since it needs no privileges. */
static void full_disk(const char *dir) {
	char file[4096];
	stardust_db db;
	stardust_stream upload = 0;
	struct rlimit usual, full;
	snprintf(file, sizeof file, "%s/full.stardust", dir);
	db = open_objects(file);
	OK(call(db, "create", "[{name before}]"));

	EXPECT(signal(SIGXFSZ, SIG_IGN) != SIG_ERR && getrlimit(RLIMIT_FSIZE, &usual) == 0);
	full = usual;
	full.rlim_cur = 4096;
	EXPECT(setrlimit(RLIMIT_FSIZE, &full) == 0);
	FAILS(STARDUST_IO, call(db, "create", "[{name refused}]"));
	OK(stardust_db_plugin_stream_open(db, "objects", "upload", 0, &upload));
	OK(stardust_stream_write(upload, "content", 7));
	FAILS(STARDUST_IO, stardust_stream_finish(upload));
	EXPECT(stardust_stream_close(upload) == STARDUST_OK);
	OK(stardust_db_info(db));

	EXPECT(setrlimit(RLIMIT_FSIZE, &usual) == 0);
	recovers(db, file);
}

void disk(const char *dir, const char *argument) {
	(void)argument;
	lost_file(dir);
	full_disk(dir);
	EXPECT(stardust_live_handles() == 0);
}
