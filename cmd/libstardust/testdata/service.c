/* What a program needs to run for years. */
#include "common.h"

#include <sys/stat.h>
#include <unistd.h>

static stardust_db open_with(const char *path, const char *text) {
	stardust_db db = 0;
	stardust_document options = dust(text);
	OK(stardust_db_open(path, options, &db));
	stardust_document_release(options);
	return db;
}

static void put(stardust_db db, const char *path, const char *text) { OK(stardust_db_write_file(db, path, text, strlen(text), 0)); }

static stardust_result set_retention(stardust_db db, const char *text) {
	stardust_document policy = dust(text);
	stardust_result result = stardust_db_set_retention(db, policy);
	stardust_document_release(policy);
	return result;
}

static stardust_result erase(stardust_db db, const char *path, const char *text) {
	stardust_document options = dust(text);
	stardust_result result = stardust_db_erase(db, path, options, 0);
	stardust_document_release(options);
	return result;
}

/* Reports whether a small file of the operating system has a text. */
static int has(const char *path, const char *text) {
	static char data[4 << 20];
	size_t length;
	FILE *file = fopen(path, "rb");
	EXPECT(file != NULL);
	length = fread(data, 1, sizeof data, file);
	fclose(file);
	return memmem(data, length, text, strlen(text)) != NULL;
}

static void erasing(const char *path) {
	stardust_db db = open_with(path, "plugins {objects {}} compression none");
	put(db, "/scan[1]", "a secret text");
	put(db, "/scan1", "a public text");
	put(db, "/copy", "a public text");
	FAILS(STARDUST_INVALID_ARGUMENT, erase(db, NULL, ""));
	FAILS(STARDUST_INVALID_ARGUMENT, erase(db, "/.", ""));
	FAILS(STARDUST_INVALID_ARGUMENT, erase(db, "/scan1", "dry true"));
	FAILS(STARDUST_NOT_FOUND, erase(db, "/scan*", ""));
	SAYS("reason shared path /copy", erase(db, "/scan1", "dryRun true"));
	EXPECT(has(path, "a secret text"));
	SAYS("stays []", stardust_db_erase(db, "/scan[1]", 0, 0));
	EXPECT(!has(path, "a secret text") && has(path, "a public text"));
	SAYS("paths []", erase(db, "/scan[1]", "ifExists true"));
	OK(stardust_db_stat(db, "/scan1"));
	OK(stardust_db_close(db));
}

static void count_policies(void *count, stardust_level level, const char *message) {
	if (level == STARDUST_LOG_INFO && strstr(message, "applying the retention policy path=") == message) ++*(int *)count;
}

static void maintaining(const char *path) {
	stardust_db db = open_with(path, "plugins {objects {}} maintain true");
	stardust_snapshot past = 0;
	int64_t first = 0;
	int tries = 0, policies = 0;
	OK(stardust_db_set_log(db, count_policies, &policies));
	FAILS(STARDUST_INVALID_ARGUMENT, set_retention(db, ""));
	FAILS(STARDUST_INVALID_ARGUMENT, set_retention(db, "keepLast 1 dryRun true"));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_set_retention(db, 0));
	OK(set_retention(db, "keepWithin 1s"));
	SAYS("keepWithin \"1s\"", stardust_db_retention(db));
	put(db, "/f", "first");
	OK(stardust_db_find_revision(db, "latest", &first));
	while (status_of(stardust_db_as_of(db, first, &past)) == STARDUST_OK) {
		stardust_snapshot_release(past);
		EXPECT(++tries < 600);
		put(db, "/f", tries % 2 ? "odd" : "even");
		usleep(100 * 1000);
	}
	FAILS(STARDUST_NOT_FOUND, stardust_db_changes(db, "/", first, -1, 0));
	OK(stardust_db_remove_retention(db));
	SAYS("null", stardust_db_retention(db));
	OK(stardust_db_close(db));
	EXPECT(policies == 1);
}

static void waiting(stardust_db db) {
	stardust_cancel cancel = stardust_cancel_new();
	int64_t latest = 0;
	put(db, "/in/a", "text");
	OK(stardust_db_find_revision(db, "latest", &latest));
	put(db, "/out", "text");
	SAYS("commits []", stardust_db_changes(db, "/in", latest, 10, 0));
	SAYS("changes [{action created path /out", stardust_db_changes(db, ".", latest, -1, 0));
	stardust_cancel_now(cancel);
	FAILS(STARDUST_CANCELED, stardust_db_changes(db, "/in", latest, -1, cancel));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_changes(db, "/..", latest, -1, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_changes(db, "/", -1, -1, 0));
	stardust_cancel_release(cancel);
}

static void temporary(const char *dir) {
	char own[4096], before[4096];
	stardust_db db;
	snprintf(own, sizeof own, "%s/own", dir);
	EXPECT(getcwd(before, sizeof before) != NULL && mkdir(own, 0700) == 0 && chdir(own) == 0);
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_open(":memory:", 0, &db));
	EXPECT(unlink(":memory:") != 0 && chdir(before) == 0);

	db = open_with("", "plugins {objects {}} temporary true");
	{
		stardust_document info = TAKE(stardust_db_info(db));
		const char *text;
		OK(stardust_document_text(info, STARDUST_JSON, &text, NULL));
		EXPECT(sscanf(text, "{\"path\":\"%4095[^\"]", own) == 1);
		stardust_document_release(info);
	}
	*strrchr(own, '/') = '\0';
	waiting(db);
	EXPECT(access(own, F_OK) == 0);
	OK(stardust_db_close(db));
	EXPECT(access(own, F_OK) != 0);
}

static int would_wait(stardust_result result) {
	stardust_error error;
	int waits = stardust_result_error(result, &error) == STARDUST_UNAVAILABLE && strcmp(error.code, "would_wait") == 0;
	stardust_result_release(result);
	return waits;
}

static void quick_calls(const char *path) {
	static char large[100000];
	stardust_db db = open_objects(path), quick = 0;
	stardust_batch batch = 0;
	stardust_version version;
	stardust_listing listing;
	stardust_node node, nodes[3];
	char data[8];
	int i;
	EXPECT(sizeof node == 160);
	OK(stardust_db_bind(db, 0, STARDUST_AT_ONCE, &quick));
	OK(stardust_db_batch(db, 0, &batch));
	OK(stardust_batch_write_file(batch, "/q/a", "one", 3, STARDUST_AT_ONCE, 0));
	EXPECT(would_wait(stardust_batch_write_file(batch, "/q/b", large, sizeof large, STARDUST_AT_ONCE, 0)));
	OK(stardust_batch_make_directory(batch, "/q/b", 0));
	OK(stardust_list(batch, "/q", "a", 0, STARDUST_NAMES, data, sizeof data, &listing));
	EXPECT(listing.count == 1 && listing.size == 2 && strcmp(data, "b") == 0);
	OK(stardust_batch_commit(batch, NULL));
	stardust_batch_release(batch);

	OK(stardust_list(db, "/q", NULL, 0, 0, NULL, 0, &listing));
	EXPECT(listing.size == 2 * sizeof node + 4);
	OK(stardust_list(db, "/q", NULL, 0, 0, nodes, sizeof nodes, &listing));
	EXPECT(nodes[0].size == 3 && nodes[1].kind == STARDUST_KIND_DIRECTORY && memcmp(&nodes[2], "a\0b", 4) == 0);
	EXPECT(would_wait(stardust_stat(quick, "/q/a", 0, &node)));
	OK(stardust_stat(db, "/q/a", 0, &node));
	OK(stardust_stat(quick, "/q/a", 0, &node));
	EXPECT(strlen(node.digest) == 64 && node.seconds > 0 && strchr(node.modified, 'Z') != NULL);
	for (i = 0; i < 2; i++) {
		EXPECT(would_wait(stardust_db_read_file(quick, "/q/a", data, sizeof data, &version)));
		OK(stardust_db_read_file(db, "/q/a", large, sizeof large, &version));
	}
	OK(stardust_db_read_file(quick, "/q/a", data, sizeof data, &version));
	EXPECT(version.size == 3 && memcmp(data, "one", 3) == 0);
	put(db, "/q/a", "newer");
	EXPECT(would_wait(stardust_db_read_file(quick, "/q/a", data, sizeof data, &version)));
	OK(stardust_stat(db, "/q/none", STARDUST_IF_EXISTS, &node));
	EXPECT(node.kind == STARDUST_KIND_NONE);
	FAILS(STARDUST_NOT_FOUND, stardust_stat(db, "/q/none", 0, &node));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_stat(0, "/q", 0, &node));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_stat(db, "/q", 0, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_list(db, "/q", NULL, 0, 0, NULL, 1, &listing));
	OK(stardust_db_close(quick));
	OK(stardust_db_close(db));
}

void service(const char *dir, const char *argument) {
	char path[4096];
	(void)argument;
	snprintf(path, sizeof path, "%s/service.stardust", dir);
	erasing(path);
	quick_calls(path);
	maintaining(path);
	temporary(dir);
	EXPECT(stardust_live_handles() == 0);
}
