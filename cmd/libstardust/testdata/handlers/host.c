/* Writes while signals arrive, and while another thread installs their handlers again and again. */
#include "../common.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

#ifndef FRAME
#define FRAME (100 << 10) /* more than Go's own signal stack has */
#endif

enum { SIGNALS = 10000 };

static atomic_int handled, on_wrong_stack;

static void handler(int number) {
	volatile char frame[FRAME];
	stack_t stack;
	for (size_t i = 0; i < sizeof frame; i += 64) frame[i] = (char)number;
	sigaltstack(NULL, &stack);
	if (!(stack.ss_flags & (SS_ONSTACK | SS_DISABLE))) on_wrong_stack++; /* only a thread without Go has no such stack */
	handled++;
}

static unsigned flags_of(int number) {
	struct sigaction action;
	EXPECT(sigaction(number, NULL, &action) == 0 && action.sa_handler == handler);
	return (unsigned)action.sa_flags & (SA_ONSTACK | SA_RESTART | SA_RESETHAND | SA_NODEFER);
}

static void check_that_libc_behaves_as_usual(void) {
	EXPECT(signal(SIGUSR2, handler) == SIG_DFL && flags_of(SIGUSR2) == (SA_ONSTACK | SA_RESTART));
	EXPECT(siginterrupt(SIGUSR2, 1) == 0);
	EXPECT(signal(SIGUSR2, handler) == handler && flags_of(SIGUSR2) == SA_ONSTACK);
	EXPECT(sysv_signal(SIGUSR2, handler) == handler && flags_of(SIGUSR2) == (SA_ONSTACK | SA_RESETHAND | SA_NODEFER));
	EXPECT(signal(SIGKILL, handler) == SIG_ERR && errno == EINVAL);
	EXPECT(signal(-1, handler) == SIG_ERR && errno == EINVAL);
}

static void check_that_calls_find_other_handlers(void) {
	EXPECT(sigset(SIGUSR1, handler) != SIG_ERR); /* which has no wrapper */
	while (!(flags_of(SIGUSR1) & SA_ONSTACK)) stardust_abi_version();
}

static void *install_handlers(void *unused) {
	struct sigaction action = {.sa_handler = handler};
	sighandler_t (*found)(int, sighandler_t);
	*(void **)&found = dlsym(RTLD_DEFAULT, "signal");
	while (handled < SIGNALS) {
		signal(SIGWINCH, handler);
		sigaction(SIGCHLD, &action, NULL);
		usleep(200);
		found(SIGCHLD, handler);
		usleep(200);
	}
	return unused;
}

static void *write_files(void *db) {
	static const char content[200000];
	for (size_t i = 0; i < 10; i++) OK(stardust_db_write_file(*(stardust_db *)db, "/file", content, sizeof content - i, 0));
	return NULL;
}

int main(void) {
	stardust_db db = open_objects("db");
	pthread_t installer, writer;
	check_that_libc_behaves_as_usual();
	check_that_calls_find_other_handlers();
	EXPECT(pthread_create(&installer, NULL, install_handlers, NULL) == 0);
	while (handled < SIGNALS) { /* threads begin and end under signals too */
		EXPECT(pthread_create(&writer, NULL, write_files, &db) == 0);
		write_files(&db);
		EXPECT(pthread_join(writer, NULL) == 0);
	}
	EXPECT(pthread_join(installer, NULL) == 0);
	EXPECT(on_wrong_stack == 0);
	sigset_t mask;
	sigemptyset(&mask);
	EXPECT(pthread_sigmask(SIG_BLOCK, NULL, &mask) == 0 && sigisemptyset(&mask));
	OK(stardust_db_close(db));
	return 0;
}
