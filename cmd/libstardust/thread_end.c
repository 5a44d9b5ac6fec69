//go:build cgo && !windows

#include "stardust.h"

#include <pthread.h>
#include <stdlib.h>

/* Each thread that asks has one cancel handle, which a destructor of its key cancels. */

static pthread_key_t key;
static pthread_once_t key_once = PTHREAD_ONCE_INIT;
static int has_key;

static void *cancel_and_release(void *held) {
	stardust_cancel cancel = *(stardust_cancel *)held;
	free(held);
	stardust_cancel_now(cancel);
	stardust_cancel_release(cancel);
	return NULL;
}

/* Go has let go of a thread that is ending, so another one makes the calls. */
static void at_end(void *held) {
	pthread_t other;
	if (pthread_create(&other, NULL, cancel_and_release, held) == 0) pthread_join(other, NULL);
}

static void make_key(void) { has_key = pthread_key_create(&key, at_end) == 0; }

stardust_cancel stardust_cancel_of_thread(void) {
	stardust_cancel *held;
	pthread_once(&key_once, make_key);
	if (!has_key) return 0;
	held = pthread_getspecific(key);
	if (held != NULL) return *held;
	held = malloc(sizeof *held);
	if (held == NULL) return 0;
	*held = stardust_cancel_new();
	if (pthread_setspecific(key, held) == 0) return *held;
	cancel_and_release(held);
	return 0;
}
