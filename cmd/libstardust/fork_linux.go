//go:build cgo

package main

// #include <stdlib.h>
// #include "fork.h"
import "C"

import (
	"os"
	"path/filepath"
	"unsafe"

	"github.com/stardustdb/stardust"
)

// openHiddenFromForks opens a database so that a forked child inherits none of its files and locks. Call forget after
// closing the database. See fork_linux.c.
func openHiddenFromForks(file string, open func() (*stardust.DB, error)) (db *stardust.DB, forget func(), err error) {
	path := C.CString(realPath(file))
	defer C.free(unsafe.Pointer(path))
	listed := C.libstardust_fork_list(path) // before there is any lock
	forget = func() { C.libstardust_fork_unlist(listed) }
	db, err = open()
	if err != nil {
		forget()
		return nil, nil, err
	}
	C.libstardust_fork_identify(listed)
	return db, forget, nil
}

// hideDirectoryFromForks does the same for all files beneath a directory, which need not exist yet, until forget is called.
func hideDirectoryFromForks(dir string) (forget func()) {
	if dir == "" || os.MkdirAll(dir, 0o700) != nil { // only a directory that exists has a real path
		return func() {}
	}
	path := C.CString(realPath(dir) + "/")
	defer C.free(unsafe.Pointer(path))
	listed := C.libstardust_fork_list(path)
	return func() { C.libstardust_fork_unlist(listed) }
}

// realPath returns the name that the kernel has for a file, which need not exist yet.
func realPath(file string) string {
	resolved, err := filepath.EvalSymlinks(file)
	if err != nil {
		dir, name := filepath.Split(file)
		dir, _ = filepath.EvalSymlinks(dir + ".") // if this fails, so does the open
		resolved = filepath.Join(dir, name)
	}
	if filepath.IsAbs(resolved) {
		return resolved
	}
	working, _ := filepath.EvalSymlinks("/proc/self/cwd") // without /proc a child finds no descriptors anyway
	return filepath.Join(working, resolved)
}
