//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"context"
	"unsafe"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

//export stardust_count
func stardust_count(handle C.stardust_view, path, filter, options *C.stardust_const_char, flags C.stardust_flags, cancel C.stardust_cancel, into *C.int64_t) C.stardust_result {
	isJob := flags&C.STARDUST_BACKGROUND != 0
	if into == nil && !isJob {
		return fail(nullArgumentError("count"))
	}
	return summarizeMatches(handle, path, filter, options, flags, cancel, func(ctx context.Context, s *core.Search) (C.stardust_result, error) {
		count, err := s.Count(ctx)
		if err != nil {
			return 0, err
		}
		if isJob {
			return valueResult(count, nil), nil
		}
		*into = C.int64_t(count)
		return 0, nil
	})
}

//export stardust_facets
func stardust_facets(handle C.stardust_view, attribute, path, filter, options *C.stardust_const_char, flags C.stardust_flags, cancel C.stardust_cancel) C.stardust_result {
	if attribute == nil {
		return fail(nullArgumentError("attribute"))
	}
	name := C.GoString(attribute)
	return summarizeMatches(handle, path, filter, options, flags, cancel, func(ctx context.Context, s *core.Search) (C.stardust_result, error) {
		facets, err := s.Facets(ctx, name)
		if err != nil {
			return 0, err
		}
		return valueResult(facets, nil), nil
	})
}

// summarizer reads all matches of a new search, closes the search, and returns a call's result.
type summarizer func(context.Context, *core.Search) (C.stardust_result, error)

// summarizeMatches checks the arguments that stardust_count and stardust_facets share, and gives their search to answer.
func summarizeMatches(handle C.stardust_view, path, filterText, optionsText *C.stardust_const_char, flags C.stardust_flags, cancel C.stardust_cancel, answer summarizer) C.stardust_result {
	if path == nil {
		return fail(nullArgumentError("path"))
	}
	filter, badFilter := parseFilter(filterText)
	options, badOptions := parseSearchOptions(optionsText)
	ctx, badCancel := contextOf(cancel)
	if err := cmp.Or(badFilter, badOptions, badCancel, checkFlags(flags, C.STARDUST_BACKGROUND)); err != nil {
		return fail(err)
	}
	ownPath := append([]byte(C.GoString(path)), 0) // a job outlives the caller's memory
	call := func() (result C.stardust_result) {
		failed := readView(handle, (*C.stardust_const_char)(unsafe.Pointer(&ownPath[0])), func(view nodeReader, p objectPath) error {
			tree, isTree := view.(stardust.Tree)
			if isTree && cancel != 0 {
				view = tree.WithContext(ctx) // so that a wait for a bucket ends too
			}
			search, err := beginSearch(view, p.path, filter, options)
			if err == nil {
				result, err = answer(ctx, search)
			}
			return err
		})
		return cmp.Or(failed, result)
	}
	if flags&C.STARDUST_BACKGROUND != 0 {
		return startJob(call)
	}
	return call()
}
