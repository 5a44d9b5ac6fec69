/* C with a bucket's URL. */
#include <stardust.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void expect(stardust_result result, const char *code, int line) {
	stardust_error error;
	stardust_status status = stardust_result_error(result, &error);
	if (code == NULL ? status != STARDUST_OK : status == STARDUST_OK || strcmp(error.code, code) != 0) {
		fprintf(stderr, "line %d: %s\n", line, error.message);
		exit(1);
	}
	stardust_result_release(result);
}

#define MUST(call) expect(call, NULL, __LINE__)
#define FAILS(call, code) expect(call, code, __LINE__)

static stardust_document parse(const char *text) {
	stardust_document document;
	MUST(stardust_document_parse(text, strlen(text), STARDUST_DUST, &document));
	return document;
}

static stardust_result open_with(const char *text, stardust_db *db) {
	stardust_document options = parse(text);
	stardust_result result = stardust_db_open("s3://lab/c", options, db);
	stardust_document_release(options);
	return result;
}

int main(void) {
	stardust_db writer, reader;
	FAILS(stardust_db_open("s3://lab/c", 0, &writer), "no_database");
	FAILS(open_with("create true readOnly true", &writer), "");
	FAILS(open_with("cacheSize 0", &writer), "");
	MUST(open_with("plugins {objects {}} create true", &writer));
	MUST(open_with("plugins {objects {}} readOnly true", &reader));
	MUST(stardust_db_write_file(writer, "/file", "text", 4, 0));
	FAILS(stardust_db_write_file(reader, "/file", "more", 4, 0), "read_only");

	stardust_snapshot snapshot;
	stardust_document paths = parse("[\"/file\", \"/missing\"]"), numbers = parse("[1]");
	int64_t count = 0;
	MUST(stardust_db_snapshot(reader, &snapshot));
	FAILS(stardust_snapshot_prefetch(snapshot, numbers, &count), "");
	MUST(stardust_snapshot_prefetch(snapshot, paths, &count));

	char text[8] = "";
	stardust_version version;
	MUST(stardust_db_read_file(reader, "/file", text, sizeof text, &version));
	int is_right = strcmp(text, "text") == 0 && count == 2 && stardust_db_downloads(reader);

	stardust_document_release(paths);
	stardust_document_release(numbers);
	stardust_snapshot_release(snapshot);
	MUST(stardust_db_close(reader));
	MUST(stardust_db_close(writer));

	setenv("AWS_SECRET_ACCESS_KEY", "wrong", 1);
	FAILS(stardust_db_open("s3://lab/c", 0, &reader), "access_denied");
	return is_right && stardust_live_handles() == 0 ? 0 : 1;
}
