package stardust

import "context"

// IsGuest reports whether the database writes through another process at present. See [Options.Shared].
func (db *DB) IsGuest() bool { return db != nil && db.engine().IsGuest() }

// Leaving begins what Close does about a holder that is stopped, for a caller that waits for its own
// calls first. Until stop is called, it hangs up on a holder that does not answer. It is for use within
// this module.
func (db *DB) Leaving() (stop func()) { return db.newest().opened.Leaving() }

// Outlast returns the context for a write that is made even if ctx ends. It ends only when ctx has, and
// a guest's holder does not answer. The caller calls stop after the write. It is for use within this module.
func (db *DB) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	return db.engine().Outlast(ctx)
}

// Hurry says that a waiting write is about to be canceled, at a deadline that its context does not have. The turn
// of a retry then yields, and so does an abandoned one. It is for use within this module.
func (db *DB) Hurry() { db.engine().Hurry() }
