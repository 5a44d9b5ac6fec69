package replica

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// ask returns what a function of the tables does.
func ask[T any](ctx context.Context, d *DB, fn func(*catalog.View) (T, error)) (answer T, err error) {
	err = d.read(ctx, func(v *catalog.View) (err error) {
		answer, err = fn(v)
		return err
	})
	return answer, err
}

// ForgetID returns the id of the forget that brought their count to n; zero if it is not known.
func (d *DB) ForgetID(ctx context.Context, n int64) (catalog.ForgetID, error) {
	return ask(ctx, d, func(v *catalog.View) (catalog.ForgetID, error) { return v.ForgetID(n) })
}

// HadRecord reports whether a transaction has a [catalog.ShortHash], had it before a recent
// forget, or has a [Proof] with it.
func (d *DB) HadRecord(ctx context.Context, id int64, sum uint64) (bool, error) {
	return ask(ctx, d, func(v *catalog.View) (bool, error) {
		had, err := v.HadRecordWithHash(id, sum)
		if err != nil || had {
			return had, err
		}
		return hasProof(v, Proof{id, sum})
	})
}

// RemovalSince returns what was forgotten since the file was at a position, or nil if that is no
// longer known.
func (d *DB) RemovalSince(ctx context.Context, at Position) (*Removal, error) {
	return ask(ctx, d, func(v *catalog.View) (*Removal, error) { return v.RemovalSince(at) })
}

// Gaps returns the ranges of forgotten revisions.
func (d *DB) Gaps(ctx context.Context) (catalog.Gaps, error) {
	return ask(ctx, d, (*catalog.View).Gaps)
}

// LastNamed returns the row of the last payload that a version of a file has, or zero.
func (d *DB) LastNamed(ctx context.Context) (int64, error) {
	return ask(ctx, d, (*catalog.View).LastReferencedPayload)
}

// Unnamed is [catalog.View.UnreferencedPayloads].
func (d *DB) Unnamed(ctx context.Context, revision int64) (map[digest.Digest]bool, error) {
	return ask(ctx, d, func(v *catalog.View) (map[digest.Digest]bool, error) { return v.UnreferencedPayloads(revision) })
}

// RemoteID returns what stands for a bucket's identity, or for a name, in a bookmark.
func RemoteID(name []byte) uint64 { return container.RemoteID(name) }

// RemoteIDOfFile returns what stands for a file in a bookmark, however its path is spelled.
func RemoteIDOfFile(path string) uint64 { return container.RemoteIDOfFile(path) }

// Bookmarks returns the file's bookmarks.
func (d *DB) Bookmarks() ([]Bookmark, error) { return d.parts.Pushes.Bookmarks() }

// SetBookmark replaces that of a place, durably. It makes no commit, and works beside a writer.
func (d *DB) SetBookmark(b Bookmark) error { return d.parts.Pushes.SetBookmarks(b) }
