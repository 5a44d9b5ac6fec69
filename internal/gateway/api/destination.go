package api

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"strconv"

	"github.com/stardustdb/stardust"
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
		now, err := h.presentPath(ctx, entity)
		if now != "" {
			d.directory, d.beneath = entity, chosen[len(above):]
			d.path = now + d.beneath
		}
		return d, err
	}
	return d, nil
}

// putAt stores a file where its directory is once all content has arrived. If the directory moves in the very moment of the
// commit, the result is a conflict, and the client may try again.
func (h *Handler) putAt(ctx context.Context, d destination, from io.Reader, options *stardust.PutOptions) (stardust.Record, error) {
	tree := h.currentTree(ctx)
	if d.directory == 0 {
		return tree.Put(d.path, from, options)
	}
	if err := tree.CheckPut(d.path, options); err != nil {
		return stardust.Record{}, err
	}
	upload, err := tree.Waiting().Upload()
	if err != nil {
		return stardust.Record{}, err
	}
	defer func() { _ = upload.Close() }() // Close never fails
	if _, err := upload.ReadFrom(from); err != nil {
		return stardust.Record{}, err
	}
	record, errRecord := tree.Get(d.directory)
	directory, err := h.presentPath(ctx, d.directory)
	if directory == "" && err == nil { // it was deleted meanwhile
		return tree.PutUpload(d.path, upload, options)
	}
	if err := cmp.Or(err, errRecord); err != nil {
		return stardust.Record{}, err
	}
	b := tree.NewBatch(nil)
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
