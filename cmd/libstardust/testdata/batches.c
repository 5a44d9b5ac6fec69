/* Batches that read, calls that take the write lock for them, and jobs. */
#include "common.h"

struct counting {
	stardust_db db;
	int calls;
};

static stardust_result count_up(void *context, stardust_batch batch) {
	struct counting *c = context;
	stardust_version version;
	char digit;
	stardust_result failed = stardust_batch_read_file(batch, "/count", &digit, 1, &version);
	if (failed) return failed;
	c->calls++;
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_write_file(c->db, "/count", "5", 1, 0)); /* it would wait for itself */
	digit++;
	return stardust_batch_write_file(batch, "/count", &digit, 1, 0, 0);
}

static void atomically(stardust_db db) {
	struct counting c = {db, 0};
	stardust_version version;
	int64_t revision = 0;
	char digit;
	FAILS(STARDUST_NOT_FOUND, stardust_db_atomically(db, count_up, &c, 0, &revision));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_atomically(db, NULL, NULL, 0, NULL));
	OK(stardust_db_write_file(db, "/count", "0", 1, 0));
	OK(stardust_db_atomically(db, count_up, &c, 0, &revision));
	OK(stardust_db_read_file(db, "/count", &digit, 1, &version));
	EXPECT(c.calls == 1 && digit == '1' && version.revision == revision);
}

static void phantom(stardust_db db) {
	stardust_batch batch = 0;
	stardust_document listing;
	const char *text;
	OK(stardust_db_batch(db, 0, &batch));
	FAILS(STARDUST_NOT_FOUND, stardust_batch_stat(batch, "/own"));
	OK(stardust_batch_make_directory(batch, "/own", 0));
	listing = TAKE(stardust_batch_list(batch, "/"));
	OK(stardust_document_text(listing, STARDUST_DUST, &text, NULL));
	EXPECT(strstr(text, "name own") && strstr(text, "name count"));
	stardust_document_release(listing);
	OK(stardust_db_make_directory(db, "/phantom", 0));
	FAILS(STARDUST_CONFLICT, stardust_batch_commit(batch, NULL));
	stardust_batch_release(batch);
}

static stardust_result awaited(stardust_result result) {
	uint64_t seen = stardust_jobs_wait(0, 0);
	while (!stardust_result_poll(&result)) seen = stardust_jobs_wait(seen, 60000);
	return result;
}

static void jobs(stardust_db db) {
	stardust_cancel cancel = stardust_cancel_new();
	stardust_db bound = 0;
	stardust_version version;
	stardust_result job;
	char byte = 'a';
	OK(stardust_db_bind(db, cancel, STARDUST_BACKGROUND, &bound));
	job = stardust_db_write_file(bound, "/job", &byte, 1, 0);
	byte = 'b';
	OK(awaited(job));
	stardust_cancel_now(cancel);
	FAILS(STARDUST_CANCELED, awaited(stardust_db_remove(bound, "/job", 0)));
	OK(stardust_db_close(bound));
	stardust_cancel_release(cancel);
	OK(stardust_db_read_file(db, "/job", &byte, 1, &version));
	EXPECT(byte == 'a');
}

static void exclusive(stardust_db db) {
	stardust_batch batch = 0, second = 0;
	stardust_db bound = 0;
	stardust_version version;
	stardust_result job;
	char byte;
	OK(stardust_db_bind(db, 0, STARDUST_BACKGROUND, &bound));
	OK(stardust_db_batch_exclusive(db, 0, 0, &batch));
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_write_file(db, "/turn", "t", 1, 0)); /* it would wait for itself */
	FAILS(STARDUST_INVALID_ARGUMENT, stardust_db_batch_exclusive(db, 0, 0, &second));
	FAILS(STARDUST_CANCELED, awaited(stardust_db_batch_exclusive(bound, 0, 1, NULL)));
	job = stardust_db_write_file(bound, "/turn", "j", 1, 0);
	FAILS(STARDUST_NOT_FOUND, stardust_batch_stat(batch, "/turn"));
	OK(stardust_batch_write_file(batch, "/turn", "b", 1, STARDUST_EXCLUSIVE, 0));
	OK(stardust_batch_commit(batch, NULL));
	OK(awaited(job));
	OK(stardust_db_read_file(db, "/turn", &byte, 1, &version));
	EXPECT(byte == 'j');
	OK(stardust_db_remove(db, "/turn", 0));
	stardust_batch_release(batch);
	OK(stardust_db_close(bound));
}

static void tries(stardust_db db) {
	struct counting c = {db, 0};
	stardust_retry retry = 0;
	stardust_batch batch = 0;
	OK(stardust_db_retry(db, 0, &retry));
	OK(stardust_retry_next(retry, &batch));
	OK(count_up(&c, batch));
	OK(stardust_batch_commit(batch, NULL));
	stardust_batch_release(batch);
	FAILS(STARDUST_CONFLICT, stardust_retry_next(retry, &batch));
	stardust_retry_release(retry);

	OK(stardust_db_retry(db, 0, &retry));
	OK(stardust_retry_next(retry, &batch));
	stardust_retry_release(retry);
	OK(stardust_db_make_directory(db, "/elsewhere", 0)); /* the turn has ended */
	FAILS(STARDUST_CLOSED, stardust_batch_make_directory(batch, "/late", 0));
	stardust_batch_release(batch);
}

static void entities(stardust_db db) {
	stardust_batch batch = 0;
	int64_t revision = 0, entity = 0;
	OK(stardust_db_batch(db, 0, &batch));
	OK(stardust_batch_write_file(batch, "/live/f", "1", 1, 0, 0));
	OK(stardust_batch_write_file(batch, "/next/f", "2", 1, 0, 0));
	OK(stardust_batch_commit(batch, &revision));
	stardust_batch_release(batch);
	stardust_node first;
	OK(stardust_stat(db, "/live/f", 0, &first));
	entity = first.entity;
	OK(stardust_db_move(db, "/live", "/old", 0));
	OK(stardust_db_move(db, "/next", "/live", 0));
	FAILS(STARDUST_CONFLICT, stardust_db_write_file_if_entity(db, "/live/f", "3", 1, 0, revision, entity));
	FAILS(STARDUST_CONFLICT, stardust_db_remove_if_entity(db, "/live/f", 0, revision, entity));
	OK(stardust_db_batch(db, 0, &batch));
	OK(stardust_batch_remove_if_entity(batch, "/live/f", 0, revision, entity));
	FAILS(STARDUST_CONFLICT, stardust_batch_commit(batch, NULL));
	stardust_batch_release(batch);
	OK(stardust_db_remove_if_entity(db, "/old/f", 0, revision, entity));
}

void batches(const char *dir, const char *argument) {
	char path[4096];
	stardust_db db;
	(void)argument;
	snprintf(path, sizeof path, "%s/batches.stardust", dir);
	db = open_objects(path);
	atomically(db);
	phantom(db);
	jobs(db);
	exclusive(db);
	tries(db);
	entities(db);
	OK(stardust_db_close(db));
	EXPECT(stardust_live_handles() == 0);
}
