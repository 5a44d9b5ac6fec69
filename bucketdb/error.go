package bucketdb

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// The sentinels that errors of this package wrap, besides those of the stardust
// and objectstore packages. The errors' texts name the object and say what to
// do.
var (
	// ErrNoDatabase: there is no database under the prefix of the store.
	ErrNoDatabase = bucket.ErrNoDatabase
	// ErrOtherDatabase: the file is a replica of another database.
	ErrOtherDatabase = bucket.ErrOtherDatabase
	// ErrEncrypted: the file is encrypted, and the database in the bucket is not.
	ErrEncrypted = errors.New("the database is encrypted, and its copy there would not be")
	// ErrBehind: the bucket has data that the file lacks. Pull first.
	ErrBehind = errors.New("the bucket is ahead of the file; pull first")
	// ErrDiverged: each has something that the other lacks; see [DivergedError].
	ErrDiverged = errors.New("the file and the bucket have diverged")
	// ErrNotPushed: [Follow] or [Replicate] has ended, and the bucket may lack commits of the file.
	ErrNotPushed = errors.New("the last commits were not pushed")
	// ErrLeftOut: a replay of [Replicate] has left out changes, which only the old file has. No push sends them.
	ErrLeftOut = errors.New("some changes conflict with another machine's")
	// ErrDamaged: an object is missing, or is not what was written.
	ErrDamaged = damage.Err
	// ErrForgotten is returned by nothing.
	//
	// Deprecated: a file that has forgotten is pushed and pulled like any other.
	ErrForgotten = errors.New("a part of the file's history was forgotten")
	// ErrNewer: a newer version wrote the database.
	ErrNewer = bucketformat.ErrNewer
	// ErrUnknown: whether a batch was written is not known. The next push finds
	// out, and does nothing twice.
	ErrUnknown = batchlog.ErrUnknown
)

// DivergedError is the error of a file and a bucket that have diverged. It wraps
// ErrDiverged.
type DivergedError struct {
	// Revision is the last revision that both have.
	Revision int64
	// What describes the first difference.
	What string

	// inexact says that the two may have had a later revision in common, whose proof is forgotten.
	inexact bool
	// mayBeBehind says that the file's last revision may be that one.
	mayBeBehind bool
	// own has the payloads that only the file has. It is a pointer, so that programs can compare errors.
	own *[]stardust.Digest
}

func (d *DivergedError) payloads() []stardust.Digest {
	if d.own == nil {
		return nil
	}
	return *d.own
}

// withoutReplay is the advice for a file whose own changes cannot be told from older ones.
const withoutReplay = "Move the file away and make a new clone. If the file has changes that were never pushed, " +
	"bring them there with export and import, or push the file to another place"

// Error implements error.
func (d *DivergedError) Error() string {
	if d.mayBeBehind {
		return fmt.Sprintf("%v after revision %d, or the file is only behind: gc has deleted the tombstones that would tell; nothing was changed. %s",
			ErrDiverged, d.Revision, withoutReplay)
	}
	if d.inexact { // a replay would refuse
		return fmt.Sprintf("%v after revision %d: %s; nothing was changed. %s", ErrDiverged, d.Revision, d.What, withoutReplay)
	}
	return fmt.Sprintf("%v after revision %d: %s; nothing was changed. Push to another place, or run stardust pull --replay, which puts the file's own commits after the bucket's",
		ErrDiverged, d.Revision, d.What)
}

// Unwrap returns ErrDiverged.
func (d *DivergedError) Unwrap() error { return ErrDiverged }

// The permissions that each operation needs, for use in access-denied errors.
const (
	pushRights = "a push needs the rights to read, list and create objects"
	pullRights = "this needs the rights to read and list objects"
	gcRights   = "gc needs the rights to read, list and create objects, to delete them under packs/, snapshots/, bundles/ and probe-*, and to overwrite them under log/"
)

// advise adds advice on how to fix the problem to an error.
func advise(err error, rights string) error {
	switch {
	case errors.Is(err, objectstore.ErrLocked), errors.Is(err, objectstore.ErrArchived):
		return err // no right would help
	case errors.Is(err, objectstore.ErrPermissionDenied), errors.Is(err, objectstore.ErrUnauthenticated):
		return fmt.Errorf("%w; %s", err, rights)
	case errors.Is(err, ErrDamaged):
		return fmt.Errorf("%w; restore the object from a copy of the bucket, or mend it with stardust check --repair; clone --salvage takes what is left", err)
	}
	return err
}

// adviseReader is advise for an operation that only reads.
func adviseReader(err error) error { return advise(err, pullRights) }

// behind returns the error of a file at one position that is to send to a place at a later one.
func behind(place string, local, end replica.Position) error {
	if end.Forgets > local.Forgets && local.WithoutChunks() != (replica.Position{}) {
		return &forgottenSinceError{place, local.Transaction, end.Transaction}
	}
	return fmt.Errorf("%w: %s has revisions up to %d, the file up to %d", ErrBehind, place, end.Transaction, local.Transaction)
}

// forgottenSinceError is ErrBehind where a pull would erase something. The file may be a clone of
// an earlier revision that was made to undo the forget, so the error must not just say "pull".
type forgottenSinceError struct {
	place         string
	local, theirs int64
}

func (e *forgottenSinceError) Error() string {
	return fmt.Sprintf("%s is ahead of the file, at revision %d against %d, and has forgotten some of what the file has. "+
		"To keep that, export it, or push the file to a new place. A pull brings the file up to date, and erases it there too",
		e.place, e.theirs, e.local)
}

func (e *forgottenSinceError) Unwrap() error { return ErrBehind }
