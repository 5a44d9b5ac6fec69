//go:build cgo

#include "_cgo_export.h"

/* The functions about results. They enter Go, which takes longer than all the rest,
 * neither for 0 nor for the successes that result.go describes. */

uint64_t libstardust_successes[STARDUST_SUCCESSES] __attribute__((aligned(8)));

static uint64_t *place_of(stardust_result result) {
	return &libstardust_successes[(result >> STARDUST_KIND_BITS) % STARDUST_SUCCESSES];
}

static stardust_document document_of(stardust_result result) {
	return result - STARDUST_KIND_RESULT + STARDUST_KIND_DOCUMENT;
}

/* Changes what a success's place holds, and reports whether it held `from`. */
static int change(stardust_result result, uint64_t from, uint64_t to) {
	return result < STARDUST_TAKEN && __atomic_compare_exchange_n(place_of(result), &from, to, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
}

STARDUST_EXPORT stardust_status stardust_result_error(stardust_result result, stardust_error *error) {
	if (result == 0 || (__atomic_load_n(place_of(result), __ATOMIC_SEQ_CST) & ~STARDUST_TAKEN) == result) {
		return stardust_plain(error, STARDUST_OK);
	}
	return libstardust_result_error(result, error);
}

STARDUST_EXPORT stardust_document stardust_result_take_document(stardust_result result) {
	if (result == 0) return 0;
	if (change(result, result, result | STARDUST_TAKEN)) return document_of(result);
	return libstardust_result_take_document(result);
}

STARDUST_EXPORT stardust_status stardust_result_release(stardust_result result) {
	if (result == 0) return STARDUST_OK;
	if (change(result, result, 0)) return stardust_document_release(document_of(result));
	if (change(result, result | STARDUST_TAKEN, 0)) return STARDUST_OK;
	return libstardust_result_release(result);
}
