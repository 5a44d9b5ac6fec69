package history

import (
	"fmt"
	"hash/crc32"

	"github.com/stardustdb/stardust"
)

// A cursor is a revision together with a checksum of its commit's time. A database that is restored from an older
// copy gives the same revisions to other commits, and the checksum tells those apart.
//
// It has the form of a revision that no database reaches, so that it fits wherever one does, also in JavaScript.
const (
	cursorFlag   = 1 << 52
	revisionBits = 32
	revisionMask = 1<<revisionBits - 1
)

// Cursor returns the cursor of a revision; see [News.Cursor]. A revision that does not fit is its own cursor.
// It returns the errors of [stardust.DB.Transactions], and is safe for concurrent use.
func Cursor(db *stardust.DB, revision int64) (int64, error) {
	if revision == 0 || revision > revisionMask {
		return revision, nil
	}
	for t, err := range db.Transactions(revision) {
		sum := int64(crc32.ChecksumIEEE(fmt.Append(nil, t.Time.UnixNano())))
		return cursorFlag | sum<<revisionBits&(cursorFlag-1) | revision, err
	}
	return revision, nil
}

// RevisionOf returns the revision of a cursor, and any other number as it is. It returns StatusNotFound with
// [stardust.CodeForgotten] if the database lacks the cursor's commit. It is safe for concurrent use.
func RevisionOf(db *stardust.DB, cursor int64) (int64, error) {
	if cursor&^(cursorFlag-1) != cursorFlag {
		return cursor, nil
	}
	revision := cursor & revisionMask
	own, err := Cursor(db, revision)
	if err == nil && own != cursor {
		err = &stardust.Error{
			Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "wait",
			Message: fmt.Sprintf("the database does not have the cursor's commit %d: it has forgotten that, lags behind, or was restored from an older copy", revision),
		}
	}
	return revision, err
}
