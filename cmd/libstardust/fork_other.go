//go:build cgo && !linux

package main

import "github.com/stardustdb/stardust"

// openUnshared opens a database. Only on Linux does a forked child let go of it.
func openUnshared(file string, options *stardust.Options) (db *stardust.DB, forget func(), err error) {
	db, err = stardust.Open(file, options)
	return db, func() {}, err
}
