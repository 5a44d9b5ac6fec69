//go:build cgo && !linux

package main

import "github.com/stardustdb/stardust"

// openHiddenFromForks opens a database. Only on Linux does a forked child let go of it.
func openHiddenFromForks(_ string, open func() (*stardust.DB, error)) (db *stardust.DB, forget func(), err error) {
	db, err = open()
	return db, func() {}, err
}

// hideDirectoryFromForks does nothing, for the same reason.
func hideDirectoryFromForks(string) (forget func()) { return func() {} }
