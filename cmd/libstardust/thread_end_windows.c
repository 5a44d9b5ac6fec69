//go:build cgo

#include "cgo.h"

#include <windows.h>

/* Each thread that asks has one cancel handle. The system's pool waits for the thread's end and
 * cancels it: a destructor would run under the loader's lock, where Go must not be called. */

typedef struct {
	HANDLE thread;
	stardust_cancel cancel;
} watched;

static void CALLBACK at_end(PTP_CALLBACK_INSTANCE instance, void *context, PTP_WAIT wait, TP_WAIT_RESULT result) {
	watched *ended = context;
	(void)instance;
	(void)result;
	stardust_cancel_now(ended->cancel);
	stardust_cancel_release(ended->cancel);
	CloseThreadpoolWait(wait);
	CloseHandle(ended->thread);
	free(ended);
}

STARDUST_EXPORT stardust_cancel stardust_cancel_of_thread(void) {
	static _Thread_local stardust_cancel own;
	watched *self;
	PTP_WAIT wait = NULL;
	if (own != 0) return own;
	self = malloc(sizeof *self);
	if (self == NULL) return 0;
	self->thread = OpenThread(SYNCHRONIZE, FALSE, GetCurrentThreadId());
	if (self->thread != NULL) wait = CreateThreadpoolWait(at_end, self, NULL);
	if (wait == NULL) {
		if (self->thread != NULL) CloseHandle(self->thread);
		free(self);
		return 0;
	}
	own = stardust_cancel_new();
	self->cancel = own;
	SetThreadpoolWait(wait, self->thread, NULL);
	return own;
}
