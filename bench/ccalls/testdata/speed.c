/* For every line of input, makes calls and prints how many nanoseconds of the
 * thread's processor time one took: with stardust_db_call, with
 * stardust_db_plugin_call and its result, one that does nothing in Go, and the
 * same on a coroutine's stack. Argument: a directory. */
#include "common.h"

#include <time.h>
#include <ucontext.h>

enum { CALLS = 100, WARM = 20 };

static double now(void) {
	struct timespec t;
	EXPECT(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) == 0);
	return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

static void by_call(stardust_db db, stardust_document request) {
	stardust_document document = 0;
	EXPECT(stardust_db_call(db, "objects", "get", request, &document) == 0);
	EXPECT(stardust_document_release(document) == STARDUST_OK);
}

static void by_result(stardust_db db, stardust_document request) {
	stardust_result result = stardust_db_plugin_call(db, "objects", "get", request);
	stardust_document document = stardust_result_take_document(result);
	EXPECT(stardust_result_error(result, NULL) == STARDUST_OK);
	EXPECT(stardust_result_release(result) == STARDUST_OK);
	EXPECT(stardust_document_release(document) == STARDUST_OK);
}

static void cross(void) {
	int i;
	for (i = 0; i < CALLS; i++) stardust_abi_version();
}

/* Crosses on a stack that isn't the thread's. */
static void cross_elsewhere(void) {
	static char stack[1 << 18];
	ucontext_t here, there;
	EXPECT(getcontext(&there) == 0);
	there.uc_stack.ss_sp = stack;
	there.uc_stack.ss_size = sizeof stack;
	there.uc_link = &here;
	makecontext(&there, cross, 0);
	EXPECT(swapcontext(&here, &there) == 0);
}

int main(int argc, char **argv) {
	char file[4096], line[16];
	stardust_db db;
	stardust_document request;
	EXPECT(argc == 2);
	snprintf(file, sizeof file, "%s/speed-c.stardust", argv[1]);
	db = open_objects(file);
	OK(call(db, "create", "[{name notes}]"));
	request = dust("entity 1");
	while (fgets(line, sizeof line, stdin) != NULL) {
		double begin, called, taken, crossed;
		int i;
		for (i = 0; i < WARM; i++) by_call(db, request); /* the pause left the processor's caches to others */
		begin = now();
		for (i = 0; i < CALLS; i++) by_call(db, request);
		called = now();
		for (i = 0; i < CALLS; i++) by_result(db, request);
		taken = now();
		cross();
		crossed = now();
		cross_elsewhere();
		printf("%.0f %.0f ", (called - begin) / CALLS, (taken - called) / CALLS);
		printf("%.0f %.0f\n", (crossed - taken) / CALLS, (now() - crossed) / CALLS);
		fflush(stdout);
	}
	stardust_document_release(request);
	OK(stardust_db_close(db));
	return 0;
}
