package api

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// seenHeader has the revision at which a client chose the path of an upload. In Upload-Metadata it is in lower case.
const seenHeader = "Stardust-Seen"

// destination is where an upload goes. An upload takes long, and its directory may be renamed meanwhile. By its path alone,
// the file would then land in a new directory of the old name.
type destination struct {
	path string // in the database, when the destination was found
	// directory is the entity of the deepest directory on the way that the client has seen, or zero to go by the path alone.
	directory int64
	beneath   string // the path from there
	// claims say that the directory is still where it was found.
	claims []tree.Claim
}

// findDestination returns the destination of a path in the database. seen is the value of seenHeader, which may be empty.
func (h *Handler) findDestination(ctx context.Context, chosen, seen string) (destination, error) {
	d := destination{path: chosen}
	if seen == "" || path.Clean(chosen) != chosen { // the put says what is wrong with such a path
		return d, nil
	}
	revision, err := strconv.ParseInt(seen, 10, 64)
	if err != nil || revision < 0 {
		return d, badRequest(seenHeader + ": give the number of a revision")
	}
	then, err := h.seenTree(ctx, revision)
	if err != nil {
		return d, err
	}
	for above := path.Dir(chosen); len(above) > len(grant.From(ctx).Path("")) && above != "."; above = path.Dir(above) {
		entity, err := entityAt(then, above)
		if err != nil {
			return d, err
		}
		if entity == noEntity {
			continue
		}
		latest, err := h.db.Snapshot()
		if err != nil {
			return d, err
		}
		now, err := h.presentPath(ctx, entity)
		if now != "" {
			d.claims = []tree.Claim{{Path: now, Since: latest.Revision()}}
			d.directory, d.beneath = entity, chosen[len(above):]
			d.path = now + d.beneath
		}
		return d, err
	}
	return d, nil
}

// writeInto is [Handler.ifUnchanged] for a write into a directory that was chosen at the revision seen, unless that is zero. It
// sets into to the directory's present path.
func (h *Handler) writeInto(ctx context.Context, claims []tree.Claim, into *string, seen int64, write func(context.Context) error) error {
	if seen != 0 {
		g := grant.From(ctx)
		child, err := h.findDestination(ctx, g.Path(trimSlashes(*into)+"/child"), revisionHeader(seen))
		if err != nil {
			return err
		}
		*into, _ = g.Relative(strings.TrimSuffix(child.path, "child"))
		claims = append(claims, child.claims...)
	}
	return h.ifUnchanged(ctx, claims, write)
}

// isCreatedBy reports whether a put's record is that of a new file. Only the history can tell, since another writer may have
// taken the name while the content was arriving.
func (h *Handler) isCreatedBy(ctx context.Context, record stardust.Record) bool {
	if record.Revision != commit.TrackerOf(ctx).Last() { // the file was like that already
		return false
	}
	before, err := h.db.KeptBefore(record.Revision)
	return err != nil || before.Revision() < record.Entity // entities and revisions come from one sequence
}

// putAt stores a file where its directory is once all content has arrived. If the directory moves in the very moment of the
// commit, the result is a conflict, and the client may try again.
func (h *Handler) putAt(ctx context.Context, d destination, from io.Reader, options *stardust.PutOptions) (stardust.Record, error) {
	now := h.currentTree(ctx)
	if d.directory == 0 {
		return now.Put(d.path, from, options)
	}
	if err := now.CheckPut(d.path, options); err != nil {
		return stardust.Record{}, err
	}
	upload, err := now.Waiting().Upload()
	if err != nil {
		return stardust.Record{}, err
	}
	defer func() { _ = upload.Close() }() // Close never fails
	if _, err := upload.ReadFrom(from); err != nil {
		return stardust.Record{}, err
	}
	record, errRecord := now.Get(d.directory)
	directory, err := h.presentPath(ctx, d.directory)
	if directory == "" && err == nil { // it was deleted meanwhile
		return now.PutUpload(d.path, upload, options)
	}
	if err := cmp.Or(err, errRecord); err != nil {
		return stardust.Record{}, err
	}
	b := now.NewBatch(nil)
	defer func() { _ = b.Close() }()          // this Close cannot fail
	_ = b.Require(directory, record.Revision) // the commit returns the errors of both edits
	_ = b.PutUpload(directory+d.beneath, upload, options)
	result, err := b.Commit()
	if refused, ok := errors.AsType[*stardust.EditError](err); ok {
		err = refused.Err
	}
	if err != nil {
		return stardust.Record{}, err
	}
	return result.Records[1], nil
}
