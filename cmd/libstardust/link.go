//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"io"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// A link's content is its target. A program that read that in place of a model's weights would notice late, so reads by path
// refuse links.

func errIsLink(path string) error {
	return &stardust.Error{
		Status: stardust.StatusInvalidArgument, Code: "is_link",
		Message: "path " + tree.Quote(path) + ": is a symbolic link; readlink gives its target, and an import with followLinks stores what it leads to",
	}
}

// openUnlessLink opens the file at a path of a view.
func openUnlessLink(view nodeReader, path string) (*stardust.File, error) {
	file, err := view.OpenFile(path)
	if err == nil && file.Info.IsSymlink() {
		_ = file.Close() // nothing was read
		return nil, errIsLink(path)
	}
	return file, err
}

//export stardust_readlink
func stardust_readlink(handle C.stardust_view, path *C.stardust_const_char) C.stardust_result {
	var target []byte
	failed := readView(handle, path, func(view nodeReader, p objectPath) error {
		file, err := view.OpenFile(p.path)
		if err != nil {
			return err
		}
		defer file.Close()
		if !file.Info.IsSymlink() {
			return newError(stardust.StatusInvalidArgument, "path "+tree.Quote(p.path)+": is not a symbolic link")
		}
		target, err = io.ReadAll(file)
		return err
	})
	if failed != 0 {
		return failed
	}
	return valueResult(localname.Escape(string(target)), nil)
}
