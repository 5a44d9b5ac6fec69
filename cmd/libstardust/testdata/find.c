/* Queries, and the use of history. */
#include "common.h"

/* Returns how often a text occurs in all pages of a search. */
static int count(stardust_view view, const char *filter, const char *options, const char *part) {
	stardust_search search = 0;
	const char *page;
	int last = 0, found = 0;
	OK(stardust_find(view, "/", filter, options, &search));
	while (!last) {
		OK(stardust_search_next(search, &page, &last));
		for (; (page = strstr(page, part)) != NULL; page++) found++;
	}
	OK(stardust_search_next(search, &page, &last));
	EXPECT(last && strcmp(page, "[]") == 0);
	EXPECT(stardust_search_release(search) == STARDUST_OK);
	FAILS(STARDUST_CLOSED, stardust_search_next(search, &page, &last));
	return found;
}

/* The view has 100 files of each year from 2000 to 2002. */
static void counting(stardust_view view) {
	stardust_cancel cancel = stardust_cancel_new();
	stardust_result job;
	int64_t total = 0;
	EXPECT(stardust_cancel_now(cancel) == STARDUST_OK);
	FAILS(STARDUST_CANCELED, stardust_count(view, "/", NULL, NULL, 0, cancel, &total));
	EXPECT(stardust_cancel_release(cancel) == STARDUST_OK);
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_count(view, "/", NULL, NULL, 0, 0, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_count(view, NULL, NULL, NULL, 0, 0, &total));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_facets(view, NULL, "/", NULL, NULL, 0, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_facets(view, "year", "/", NULL, "limit 1001", 0, 0));
	OK(stardust_count(view, "/docs", "year {$ne 2001}", "kind file limit 1", 0, 0, &total));
	EXPECT(total == 200);
	job = stardust_facets(view, "year", "/docs", "year {$gt 2001}", NULL, STARDUST_BACKGROUND, 0);
	while (!stardust_result_wait(&job, 1000)) continue;
	SAYS("value 2002 count 100", job);
}

static void querying(stardust_db db) {
	stardust_batch batch = 0;
	stardust_stream stream = 0;
	stardust_search search = 0;
	char path[32], attributes[32];
	int i;
	OK(stardust_db_batch(db, 0, &batch));
	for (i = 0; i < 300; i++) {
		snprintf(path, sizeof path, "/docs/%d", i);
		snprintf(attributes, sizeof attributes, "{year %d}", 2000 + i % 3);
		OK(stardust_batch_write_file_with_attributes(batch, path, "", 0, 0, 0, 0, attributes));
	}
	EXPECT(count(batch, "year 2001", NULL, "\"cursor\"") == 100);
	counting(batch);
	OK(stardust_batch_set_message(batch, "three hundred"));
	OK(stardust_batch_commit(batch, NULL));
	EXPECT(stardust_batch_release(batch) == STARDUST_OK);
	OK(stardust_db_create_file_with_attributes(db, "/late", 0, 0, 0, "{\"year\": 2030}", &stream));
	OK(stardust_stream_finish(stream));
	EXPECT(stardust_stream_close(stream) == STARDUST_OK);
	counting(db);
	EXPECT(count(db, NULL, "orderBy -$modified limit 2", "\"modified\":\"2") == 2);
	EXPECT(count(db, "year {$gte 2001}", NULL, "\"cursor\"") == 201);
	EXPECT(count(db, NULL, "orderBy -year limit 1", "\"path\":\"/late\",\"attributes\":{\"year\":2030}") == 1);
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_find(db, "/", "[1]", NULL, &search));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_find(db, "/", NULL, "order year", &search));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_find(db, "/", NULL, NULL, NULL));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_find(db, NULL, NULL, NULL, &search));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_write_file_with_attributes(db, "/bad", "", 0, 0, 0, 0, "{year"));
	FAILS(STARDUST_NOT_FOUND, stardust_find(db, "/bad", NULL, NULL, &search));
	EXPECT(search == 0);
}

static void using_history(stardust_db db, stardust_db other) {
	stardust_snapshot before = 0, foreign = 0;
	stardust_batch batch = 0;
	int64_t revision = 0;
	OK(stardust_db_snapshot(db, &before));
	OK(stardust_db_batch(db, 0, &batch));
	OK(stardust_batch_copy(batch, "/late", "/copy", 0, 0));
	OK(stardust_batch_remove(batch, "/late", 0, 0));
	OK(stardust_batch_commit(batch, &revision));
	EXPECT(stardust_batch_release(batch) == STARDUST_OK);
	SAYS("action removed path /late", stardust_db_diff(db, "/", before, 0, 0));
	SAYS("message \"three hundred\"", stardust_db_log(db, "/docs", 0, 1, 0));
	char number[24];
	snprintf(number, sizeof number, "%lld", (long long)revision);
	SAYS("commit", stardust_db_take_back(db, "/", number, 0));
	SAYS("[]", stardust_db_diff(db, "/", before, 0, 0));
	FAILS(STARDUST_CONFLICT, stardust_db_take_back(db, "/", number, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_take_back(db, "/", "yesterday", 0));
	SAYS("commit", stardust_db_take_back(db, "/", "latest", 0));
	SAYS("action removed path /late", stardust_db_diff(db, "/", before, 0, 0));
	SAYS("commit", stardust_db_take_back(db, "/", "latest", 0));
	SAYS("name b", stardust_db_copy(db, "/late", "/a/b", before, STARDUST_EXCLUSIVE, 0));
	EXPECT(count(db, "year 2030", NULL, "\"cursor\"") == 2);
	SAYS("unchanged 301", stardust_db_restore(db, "/", before, STARDUST_EXACT, 0));
	EXPECT(count(db, "year 2030", NULL, "\"cursor\"") == 1);
	OK(stardust_db_snapshot(other, &foreign));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_restore(db, "/", foreign, 0, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_restore(db, "/", 0, 0, 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_copy(db, "/late", NULL, 0, 0, 0));
	EXPECT(stardust_snapshot_release(before) == STARDUST_OK && stardust_snapshot_release(foreign) == STARDUST_OK);
}

static void telling_commits(stardust_db db) {
	stardust_db bound = 0;
	char revision[32];
	OK(stardust_db_make_directory(db, "/kept", 0));
	OK(stardust_db_bind(db, 0, 0, &bound));
	OK(stardust_db_make_directory(bound, "/kept", 0));
	EXPECT(stardust_db_last_commit(bound) == 0 && stardust_db_last_commit(db) == -1);
	OK(stardust_db_remove(bound, "/kept", STARDUST_DIRECTORY));
	OK(stardust_db_make_directory(db, "/other", 0));
	snprintf(revision, sizeof revision, "%ld", (long)stardust_db_last_commit(bound));
	SAYS("action created path /kept", stardust_db_take_back(db, "/", revision, 0));
	OK(stardust_db_close(bound));
}

static void merging(stardust_db db) {
	stardust_batch batch = 0;
	OK(stardust_db_make_directory(db, "/app", 0));
	OK(stardust_db_branch(db, "/app", "/try", "fork", 0));
	FAILS(STARDUST_CONFLICT, stardust_db_branch(db, "/app", "/again", "fork", 0));
	OK(stardust_db_make_directory(db, "/try/a/b", STARDUST_RECURSIVE));
	SAYS("commit 0 ", stardust_db_merge(db, "/try", "/app", "dryRun true", 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_merge(db, "/try", "/app", "{since", 0));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_merge(db, "/try", "/app", "[fork]", 0));
	SAYS("created path /app/a ", stardust_db_merge(db, "/try", "/app", "since fork skip [a/b]", 0));
	OK(stardust_db_batch(db, 0, &batch));
	SAYS("created path /app/a/b", stardust_batch_merge(batch, "/try", "/app", "since fork"));
	EXPECT(stardust_batch_release(batch) == STARDUST_OK);

	OK(stardust_db_branch(db, "/app", "/next", NULL, 0));
	OK(stardust_db_make_directory(db, "/next/c", 0));
	SAYS("unmerged 1", stardust_db_branches(db, 0));
	FAILS(STARDUST_CONFLICT, stardust_db_delete_branch(db, "/next", 0, 0));
	SAYS("created path /app/c", stardust_db_merge(db, "/next", "/app", NULL, 0));
	SAYS("removed path /app/c", stardust_db_take_back_dry_run(db, "/", "latest", 0));
	OK(stardust_db_delete_branch(db, "/next", 0, 0));
	OK(stardust_db_batch(db, 0, &batch));
	OK(stardust_batch_branch(batch, "/app", "/last", NULL));
	OK(stardust_batch_delete_branch(batch, "/try", STARDUST_FORCE));
	SAYS("path /last", stardust_batch_branches(batch));
	EXPECT(stardust_batch_release(batch) == STARDUST_OK);
}

void find(const char *dir, const char *argument) {
	char path[4096];
	stardust_db db, other;
	(void)argument;
	snprintf(path, sizeof path, "%s/find.stardust", dir);
	db = open_objects(path);
	snprintf(path, sizeof path, "%s/find-other.stardust", dir);
	other = open_objects(path);
	querying(db);
	using_history(db, other);
	telling_commits(other);
	merging(other);
	OK(stardust_db_close(db));
	OK(stardust_db_close(other));
	EXPECT(stardust_live_handles() == 0);
}
