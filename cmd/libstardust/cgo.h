/* What the Go side of stardust.h needs besides it. */
#ifndef STARDUST_CGO_H
#define STARDUST_CGO_H

#include "stardust.h"

#include <stdlib.h>

/* A DLL exports only what is marked. Go marks its own functions. */
#ifdef _WIN32
#define STARDUST_EXPORT __declspec(dllexport)
#else
#define STARDUST_EXPORT
#endif

/* cgo writes a C function for each export, which includes this file and enters Go by
 * crosscall2. signals.c prepares the thread first. */
#ifndef _WIN32
#define crosscall2 libstardust_enter_go
#endif

/* Go has no const: these names give its exports the types of the header, which
 * the C compiler compares when it builds the library. */
typedef const char stardust_const_char;
typedef const stardust_watch stardust_const_watch;

/* What result.c shares with handles.go and result.go. */
enum { STARDUST_KIND_BITS = 4, STARDUST_KIND_DOCUMENT = 2, STARDUST_KIND_RESULT = 7, STARDUST_SUCCESSES = 256 };
#define STARDUST_TAKEN (1ULL << 63) /* with clang, cgo takes a constant of uint64_t for signed */
extern uint64_t libstardust_successes[STARDUST_SUCCESSES];

/* A context is a number to Go: it need not be a pointer. */
static inline int stardust_run_progress(stardust_progress_fn fn, uintptr_t context, const stardust_progress *progress) {
	return fn((void *)context, progress);
}

static inline int stardust_run_problem(stardust_problem_fn fn, uintptr_t context, const char *path, int skipped, const stardust_error *error) {
	return fn((void *)context, path, skipped, error);
}

static inline stardust_result stardust_run_build(stardust_build_fn fn, uintptr_t context, stardust_batch batch) {
	return fn((void *)context, batch);
}

static inline void stardust_run_log(stardust_log_fn fn, uintptr_t context, stardust_level level, const char *message) {
	fn((void *)context, level, message);
}

/* Room for the release's version, which only Go knows. */
enum { STARDUST_VERSION_ROOM = 64 };
static inline char *stardust_version_room(void) {
	static char room[STARDUST_VERSION_ROOM];
	return room;
}

/* Strings that are there for good. */
static inline const char *stardust_text_status(stardust_status status) {
	switch (status) {
	case STARDUST_OK: return "ok";
	case STARDUST_INVALID_ARGUMENT: return "invalid_argument";
	case STARDUST_NOT_FOUND: return "not_found";
	case STARDUST_CONFLICT: return "conflict";
	case STARDUST_EVALUATION_FAILED: return "evaluation_failed";
	case STARDUST_UNAVAILABLE: return "unavailable";
	case STARDUST_CLOSED: return "closed";
	case STARDUST_OUT_OF_MEMORY: return "out_of_memory";
	case STARDUST_IO: return "io_error";
	case STARDUST_CANCELED: return "canceled";
	}
	return "unknown";
}
/* Of a result that has no error of its own. */
static inline const char *stardust_text_result(stardust_status status) {
	switch (status) {
	case STARDUST_OK: return "";
	case STARDUST_OUT_OF_MEMORY: return "there are too many live handles; release what is done with";
	case STARDUST_CLOSED: return "the result was released before";
	}
	return "this is no handle of a result";
}
/* Fills in an error that says no more than its status, and returns that. */
static inline stardust_status stardust_plain(stardust_error *error, stardust_status status) {
	if (error != NULL) {
		error->status = status;
		error->code = error->operation = "";
		error->message = stardust_text_result(status);
	}
	return status;
}

#endif
