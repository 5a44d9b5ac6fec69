//go:build cgo && !windows

package main

/*
#include <pthread.h>
#include <signal.h>
#include <stdint.h>

// Go's threads keep the signal mask that the library is loaded with, and main has had no
// chance to set one by then. So all signals are blocked around Go's own constructor: the
// kernel then gives them to the program's threads, as sigwait and signalfd need.
static sigset_t mask_at_load;

__attribute__((constructor(101))) static void block_signals(void) {
	sigset_t all;
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &mask_at_load);
}

extern void libstardust_restore_handlers(void); // in signals.c

// Constructors without a priority run in the order of linking. This one follows Go's also
// out of the archive, since only Go's code refers to this file, through thisThread.
__attribute__((constructor)) static void restore_signals(void) {
	libstardust_restore_handlers();
	pthread_sigmask(SIG_SETMASK, &mask_at_load, NULL);
}

static uintptr_t this_thread(void) { return (uintptr_t)pthread_self(); }
*/
import "C"

// thisThread identifies the calling thread.
func thisThread() uintptr { return uintptr(C.this_thread()) }
