//go:build cgo && !windows

/*
 * Keeps the program's signal handlers off Go's stacks.
 *
 * The problem: a handler without SA_ONSTACK runs on the stack that the signal interrupts.
 * A goroutine's stack has room for a few hundred bytes more, so the handler overwrites
 * Go's memory. Node, gevent and signal() all omit the flag.
 *
 * Invariants: every handler has SA_ONSTACK, and every thread that runs Go has a signal
 * stack. No handler is replaced or delayed, and no signal mask changes.
 *
 * Steps:
 *
 *  1. At loading, libc's functions that install a handler are redirected to wrappers,
 *     which add the flag. Go adds the flag to the handlers that exist by then.
 *  2. A thread gets a signal stack before it first runs Go. Go would give it 32 KiB
 *     of its heap, which is too little for a handler that expects a thread's stack.
 *  3. A call into Go adds the flag to the handlers that have bypassed step 1, as all do
 *     on macOS. That takes a system call for each signal, so most calls skip this step.
 *
 * Some handlers need the stack that they interrupt, such as that of Boehm's collector. So
 * STARDUST_KEEP_SIGNAL_HANDLERS=1 skips steps 1 and 3, and takes back the flags that Go has added.
 */
#define _GNU_SOURCE
#include "redirect.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define HIDDEN __attribute__((visibility("hidden")))

/* ---- 1. Installing a handler. A handler may call these wrappers, so they take no lock. */

typedef void (*signal_handler)(int);
typedef int (*sigaction_function)(int, const struct sigaction *, struct sigaction *);
typedef int (*siginterrupt_function)(int, int);

static sigaction_function real_sigaction;
static siginterrupt_function real_siginterrupt;

/* The signals for which siginterrupt has turned off the restart of system calls. libc keeps its own list private. */
static volatile sig_atomic_t interrupts[NSIG];

static int lacks_flag(const struct sigaction *action) {
	return action->sa_handler != SIG_DFL && action->sa_handler != SIG_IGN && !(action->sa_flags & SA_ONSTACK);
}

static int wrapped_sigaction(int number, const struct sigaction *action, struct sigaction *previous) {
	if (action == NULL || !lacks_flag(action)) return real_sigaction(number, action, previous);
	struct sigaction flagged = *action;
	flagged.sa_flags |= SA_ONSTACK;
	return real_sigaction(number, &flagged, previous);
}

/* Does the work of signal(). To call libc's and add the flag afterwards would leave a moment without the flag. */
static signal_handler install(int number, signal_handler handler, int flags) {
	if (handler == SIG_ERR || number < 1 || number >= NSIG) {
		errno = EINVAL;
		return SIG_ERR;
	}
	struct sigaction action = {.sa_handler = handler, .sa_flags = flags};
	if (interrupts[number]) action.sa_flags &= ~SA_RESTART;
	struct sigaction previous;
	if (wrapped_sigaction(number, &action, &previous) != 0) return SIG_ERR;
	return previous.sa_handler;
}

static signal_handler wrapped_signal(int number, signal_handler handler) { return install(number, handler, SA_RESTART); }

/* This is the signal() of a program that is compiled as strict ISO C. */
static signal_handler wrapped_sysv_signal(int number, signal_handler handler) { return install(number, handler, SA_RESETHAND | SA_NODEFER); }

static int wrapped_siginterrupt(int number, int interrupt) {
	int failed = real_siginterrupt(number, interrupt);
	if (!failed) interrupts[number] = interrupt != 0;
	return failed;
}

static void wrap_libc(void) {
	real_sigaction = (sigaction_function)libstardust_find_function("sigaction");
	if (real_sigaction == NULL) return;
	real_siginterrupt = (siginterrupt_function)libstardust_find_function("siginterrupt");
	libstardust_redirect((libstardust_function)real_sigaction, (libstardust_function)wrapped_sigaction);
	libstardust_redirect((libstardust_function)real_siginterrupt, (libstardust_function)wrapped_siginterrupt);
	libstardust_redirect(libstardust_find_function("signal"), (libstardust_function)wrapped_signal);
	libstardust_redirect(libstardust_find_function("__sysv_signal"), (libstardust_function)wrapped_sysv_signal);
}

/* Whether the program's handlers stay as they are. If so, the handlers that lacked the flag before Go's constructor. */
static int keeps_handlers;
static signal_handler unflagged[NSIG];

/* The priority puts this constructor before Go's. */
__attribute__((constructor(101))) static void before_go_starts(void) {
	const char *keep = getenv("STARDUST_KEEP_SIGNAL_HANDLERS");
	keeps_handlers = keep != NULL && keep[0] != '\0' && strcmp(keep, "0") != 0;
	if (!keeps_handlers) {
		wrap_libc();
		return;
	}
	for (int number = 1; number < NSIG; number++) {
		struct sigaction action;
		if (sigaction(number, NULL, &action) == 0 && lacks_flag(&action)) unflagged[number] = action.sa_handler;
	}
}

/* Takes the flag from the handlers that must stay as they were. threads.go calls this after Go's constructor. */
HIDDEN void libstardust_restore_handlers(void) {
	for (int number = 1; number < NSIG; number++) {
		struct sigaction action;
		if (unflagged[number] == NULL || sigaction(number, NULL, &action) != 0 || action.sa_handler != unflagged[number]) continue;
		action.sa_flags &= ~SA_ONSTACK;
		sigaction(number, &action, NULL);
	}
}

/* ---- 2. Signal stacks */

/* In bytes, with one guard page. Only the pages that a handler touches take memory. */
enum { SIGNAL_STACK_SIZE = 1 << 20 };

static pthread_key_t stack_key;
static int has_stack_key;

/* Go uses the stack until the destructor of its own key has run. So this destructor asks for a second round, and frees the stack in that. */
static void free_signal_stack(void *memory) {
	static _Thread_local int rounds;
	rounds++;
	if (rounds == 1) {
		pthread_setspecific(stack_key, memory);
		return;
	}
	stack_t current;
	stack_t none = {.ss_flags = SS_DISABLE, .ss_size = SIGNAL_STACK_SIZE}; /* macOS checks the size even here */
	if (sigaltstack(NULL, &current) != 0) return;
	if (current.ss_sp == memory && sigaltstack(&none, NULL) != 0) return;
	munmap(memory, SIGNAL_STACK_SIZE);
}

static void make_stack_key(void) { has_stack_key = pthread_key_create(&stack_key, free_signal_stack) == 0; }

/* Gives the calling thread a signal stack, unless the thread has one. After a failure Go provides its small one. */
static void provide_signal_stack(void) {
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, make_stack_key);
	stack_t current;
	if (!has_stack_key || sigaltstack(NULL, &current) != 0 || !(current.ss_flags & SS_DISABLE)) return;
	void *memory = mmap(NULL, SIGNAL_STACK_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON, -1, 0);
	if (memory == MAP_FAILED) return;
	mprotect(memory, getpagesize(), PROT_NONE);
	stack_t stack = {.ss_sp = memory, .ss_size = SIGNAL_STACK_SIZE};
	pthread_setspecific(stack_key, memory);
	sigaltstack(&stack, NULL);
}

#ifdef __linux__

struct thread_start {
	void *(*function)(void *);
	void *argument;
};

static void *start_with_signal_stack(void *allocated) {
	struct thread_start start = *(struct thread_start *)allocated;
	free(allocated);
	provide_signal_stack();
	return start.function(start.argument);
}

/* Go's own threads never block SIGCHLD or SIGPROF, so handlers run there too. The linker sends the library's
 * calls of pthread_create here (see library.go). Both symbols are weak, since a program may link the archive
 * without that flag, or with a wrapper of its own. */
extern int __real_pthread_create(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *) __attribute__((weak));

HIDDEN __attribute__((weak)) int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*function)(void *), void *argument) {
	struct thread_start *start = malloc(sizeof *start);
	if (start == NULL) return EAGAIN;
	*start = (struct thread_start){function, argument};
	int failed = __real_pthread_create(thread, attributes, start_with_signal_stack, start);
	if (failed) free(start);
	return failed;
}

#endif

/* ---- 3. Handlers that have bypassed the wrappers */

enum { SCAN_INTERVAL_MS = 50 };

#ifndef CLOCK_MONOTONIC_COARSE
#define CLOCK_MONOTONIC_COARSE CLOCK_MONOTONIC
#endif

/* Reports true to the first caller in each interval. */
static int scan_is_due(void) {
	static unsigned long scanned_interval;
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
	unsigned long interval = ((uint64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000) / SCAN_INTERVAL_MS;
	if (__atomic_load_n(&scanned_interval, __ATOMIC_RELAXED) == interval) return 0;
	return __atomic_exchange_n(&scanned_interval, interval, __ATOMIC_RELAXED) != interval;
}

static void scan_handlers(void) {
	int error = errno;
	for (int number = 1; number < NSIG; number++) {
		struct sigaction action, replaced;
		if (sigaction(number, NULL, &action) != 0 || !lacks_flag(&action)) continue;
		action.sa_flags |= SA_ONSTACK;
		if (sigaction(number, &action, &replaced) != 0 || replaced.sa_handler == action.sa_handler) continue;
		/* Another thread has changed the handler between the two calls, and its choice must stand. */
		replaced.sa_flags |= SA_ONSTACK;
		sigaction(number, &replaced, NULL);
	}
	errno = error;
}

/* cgo's way from C into Go. */
extern void crosscall2(void (*function)(void *), void *arguments, int size, size_t context);

/* Every exported function of Go comes through here: see cgo.h. */
HIDDEN void libstardust_enter_go(void (*function)(void *), void *arguments, int size, size_t context) {
	static _Thread_local int has_entered;
	if (!has_entered) {
		provide_signal_stack();
		has_entered = 1;
	}
	if (!keeps_handlers && scan_is_due()) scan_handlers();
	crosscall2(function, arguments, size, context);
}
