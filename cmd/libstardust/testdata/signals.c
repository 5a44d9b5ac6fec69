/* A signal that the program blocks waits for it: no thread of the library takes it. */
#include "common.h"

#include <signal.h>
#include <unistd.h>

void signals(const char *dir, const char *argument) {
	static const int sent[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1};
	char path[4096];
	sigset_t set, before;
	stardust_db db;
	size_t i;
	int got;
	(void)argument;

	snprintf(path, sizeof path, "%s/signals.stardust", dir);
	db = open_objects(path);
	for (i = 0; i < sizeof sent / sizeof *sent; i++) {
		sigemptyset(&set);
		sigaddset(&set, sent[i]);
		EXPECT(pthread_sigmask(SIG_BLOCK, &set, &before) == 0);
		EXPECT(!sigismember(&before, sent[i])); /* loading left the program's mask as it was */
		EXPECT(kill(getpid(), sent[i]) == 0);
		OK(stardust_db_write_file(db, "/log", "x", 1, STARDUST_APPEND));
		EXPECT(sigwait(&set, &got) == 0 && got == sent[i]);
		EXPECT(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
	}
	OK(stardust_db_close(db));
}
