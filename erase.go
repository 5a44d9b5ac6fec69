package stardust

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// While a reader keeps erased bytes in the file, [DB.Erase] compacts again after these pauses: about three seconds in all.
const (
	eraseRetries    = 5
	eraseFirstPause = 100 * time.Millisecond
)

// EraseOptions are the options of [DB.Erase]. A nil pointer means the zero value.
type EraseOptions struct {
	// IfExists accepts a path that no revision has, and still erases the bytes of all that was forgotten.
	// Set it to repeat an erase, and for a file that may have expired. For such a file it makes a revision,
	// which has replicas and the next due GC of a bucket erase those bytes too.
	IfExists bool
	// DryRun only reports. It works on a read-only database too, and never reports [StayInUse].
	DryRun bool
	// NoCompact leaves the bytes in the file, and reports [StayUncompacted]. Set it for many erases in a row,
	// and call [DB.Compact] once after them.
	NoCompact bool
}

// EraseReport says what an erase took, and what it left. Its lists are never nil.
type EraseReport struct {
	// Paths are all that the erased files and directories ever had, sorted.
	Paths []string `json:"paths"`
	// Bytes is the stored size of the content that went.
	Bytes int64 `json:"bytes"`
	// Stays is what the database's file, or one that was set aside, still has of them. If it is empty, there is nothing.
	Stays []Stay `json:"stays"`
	// Places names the [Place]s, which keep their copies until a push, and a gc or compaction there.
	Places []string `json:"places"`
	// Policies are the paths whose stored policies went with them.
	Policies []string `json:"policies"`
}

// StayReason says why something outlasts an erase.
type StayReason string

const (
	// StayShared means that another file has the same content, or a part of it. Or an import took that file
	// for one in the erased directory, moved.
	StayShared StayReason = "shared"
	// StayUnnamed means that a payload without a name has it. [ForgetOptions.Unnamed] frees that.
	StayUnnamed StayReason = "unnamed"
	// StayNamesake means that another file had one of the former paths, or is a conflict copy, and may be an earlier version.
	StayNamesake StayReason = "namesake"
	// StayInUse means that a reader keeps bytes of erased or forgotten files. Erase again, with IfExists, once it has ended.
	StayInUse StayReason = "in_use"
	// StayUncompacted means that [EraseOptions.NoCompact] has left the bytes to the next [DB.Compact].
	StayUncompacted StayReason = "uncompacted"
	// StaySetAside means that an earlier file or log of the database lies beside it, and may have what was erased.
	StaySetAside StayReason = "set_aside"
)

// Stay is something that an erase has left in the database's file, or beside it.
type Stay struct {
	Reason StayReason `json:"reason"`
	// Path is that of the other file, with StayShared and StayNamesake.
	Path string `json:"path,omitempty"`
	// Revision has that file at Path, with StayShared. It is zero if the file is there now.
	Revision int64 `json:"revision,omitempty"`
	// Bytes counts what stays of the erased content, with StayShared and StayUnnamed.
	Bytes int64 `json:"bytes,omitempty"`
	// Message says all that for people, and what to do.
	Message string `json:"message"`
}

// Erase removes the file or directory at a path from every revision, and its bytes from the database's
// file and log. It is [DB.Purge] of one literal path, followed by [DB.Compact]: no character is
// a wildcard. All versions go, also those under other names, as far as Purge follows them. Check [EraseReport.Stays] for what is left.
//
// The purge costs the history of what it takes. The compaction rewrites the tables while other writes wait.
// Erases that run at the same time share one rewrite; see also [EraseOptions.NoCompact]. It waits about three
// seconds for readers of the erased content. It may be called in a guest.
//
// It changes nothing, and returns StatusNotFound, if no revision has the path; and StatusInvalidArgument
// for the root, or if a file that had the path is still there under another. After any other error of
// Purge or Compact the bytes may still be there: call it again with IfExists. [DB.Maintain] also finishes it.
func (db *DB) Erase(ctx context.Context, path string, options *EraseOptions) (*EraseReport, error) {
	const op = "erase"
	o := orZero(options)
	purged, err := db.purgePath(ctx, path, o)
	if err != nil {
		return nil, err
	}
	places, err := db.Places(ctx)
	if err != nil {
		return nil, err
	}
	report := newEraseReport(purged, places)
	for _, aside := range db.engine().Container.SetAside() {
		message := fmt.Sprintf("%s was set aside earlier, and may have it too; delete that file once you need nothing from it", aside)
		report.Stays = append(report.Stays, Stay{Reason: StaySetAside, Message: message})
	}
	if o.NoCompact {
		const message = "no revision has it, but its bytes stay in the database's file until the next compact"
		report.Stays = append(report.Stays, Stay{Reason: StayUncompacted, Message: message})
	}
	if o.DryRun || o.NoCompact {
		return report, nil
	}
	var inUse bool
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		inUse, err = db.eraseForgotten(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if inUse {
		const message = "a reader keeps bytes of erased or forgotten files; erase again, or compact, once it has ended"
		report.Stays = append(report.Stays, Stay{Reason: StayInUse, Message: message})
	}
	return report, nil
}

// purgePath purges one literal path. The result is empty if no revision has it.
func (db *DB) purgePath(ctx context.Context, path string, o EraseOptions) (erased engine.Erased, err error) {
	const op = "erase"
	path, err = runPath("path", path)
	if err != nil {
		return erased, withOp(op, err)
	}
	if path == "/" {
		return erased, withOp(op, invalid("the root cannot be erased; to be rid of everything, remove the database's file"))
	}
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		if !o.DryRun {
			err = db.writable()
		}
		if err == nil {
			erased, err = db.engine().Erase(ctx, engine.Erasure{Path: path, Expired: o.IfExists}, o.DryRun)
		}
		return err
	})
	switch {
	case !errors.Is(err, StatusNotFound):
		return erased, err
	case o.IfExists:
		return engine.Erased{}, nil
	}
	return erased, withOp(op, notFound("no revision has the path %s; if it has expired, or an erase was cut short, repeat this erase with the option that accepts a missing path", tree.Quote(path)))
}

// eraseForgotten compacts, and reports whether a reader has kept forgotten bytes in the file.
func (db *DB) eraseForgotten(ctx context.Context) (inUse bool, _ error) {
	for retries := 0; ; retries++ {
		report, err := db.engine().Compact(ctx, false, nil)
		if err != nil || !report.Unerased || retries == eraseRetries {
			return report.Unerased, err
		}
		if err := clock.Sleep(ctx, eraseFirstPause<<retries); err != nil {
			return true, err
		}
	}
}

func newEraseReport(purged engine.Erased, places []Place) *EraseReport {
	r := &EraseReport{
		Paths: append([]string{}, purged.Paths...), Bytes: purged.ChunkBytes,
		Stays: []Stay{}, Places: []string{}, Policies: append([]string{}, purged.Policies...),
	}
	for _, place := range places {
		r.Places = append(r.Places, place.Name)
	}
	for _, remnant := range purged.Remnants {
		r.Stays = append(r.Stays, stayOf(remnant))
	}
	for _, path := range purged.Namesakes {
		message := fmt.Sprintf("%s; if that is an earlier version, erase this path as well", tree.DescribeNamesake(path, tree.Quote(path)))
		r.Stays = append(r.Stays, Stay{Reason: StayNamesake, Path: path, Message: message})
	}
	return r
}

func stayOf(r engine.Remnant) Stay {
	stay := Stay{Reason: StayShared, Path: r.Path, Revision: r.Revision, Bytes: r.Bytes}
	switch {
	case r.Path == "":
		stay.Reason = StayUnnamed
		stay.Message = fmt.Sprintf("the payload %s, which no file names, has %d of the bytes too; a forget with the option unnamed frees it", r.Digest, r.Bytes)
	case r.Bytes == 0:
		stay.Message = fmt.Sprintf("an import took an erased file for %s, moved; if that is right, erase this path as well", tree.Quote(r.Path))
	case r.Revision != 0:
		stay.Message = fmt.Sprintf("%s has %d of the bytes too, at revision %d", tree.Quote(r.Path), r.Bytes, r.Revision)
	default:
		stay.Message = fmt.Sprintf("%s has %d of the bytes too", tree.Quote(r.Path), r.Bytes)
	}
	return stay
}
