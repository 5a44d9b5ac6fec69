package replica

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// PackLocations are where some chunks lie in one pack of a bucket.
type PackLocations = catalog.PackLocations

// PackEntry is where one chunk lies.
type PackEntry = catalog.PackEntry

// Keep returns how much of its content a partial file keeps, as SetKeep has set it, and
// whether the file is partial.
func (d *DB) Keep(ctx context.Context) (keep string, partial bool, err error) {
	err = d.read(ctx, func(v *catalog.View) (err error) {
		if partial, err = v.IsPartial(); err == nil && partial {
			keep, err = v.Setting(catalog.SettingKeepLocal)
		}
		return err
	})
	return keep, partial, err
}

// SetKeep makes the file a partial one, which may lack chunks that are in a bucket.
func (d *DB) SetKeep(ctx context.Context, keep string) error {
	return d.aside(ctx, false, func(tx *catalog.Tx) error { return tx.MakePartial(keep) })
}

// SettingKnownHead names the setting of KnownHead.
const SettingKnownHead = "head"

// KnownHead returns what SetKnownHead has stored, or "".
func (d *DB) KnownHead(ctx context.Context) (head string, err error) {
	err = d.read(ctx, func(v *catalog.View) (err error) {
		head, err = v.Setting(SettingKnownHead)
		return err
	})
	return head, err
}

// SetKnownHead stores a description of the last batch that the file has of its bucket.
func (d *DB) SetKnownHead(ctx context.Context, head string) error {
	return d.aside(ctx, false, func(tx *catalog.Tx) error { return tx.SetSetting(SettingKnownHead, head) })
}

// MakeLive has a partial file refuse every commit that no upstream takes. MakeWhole ends that.
func (d *DB) MakeLive(ctx context.Context) error {
	return d.aside(ctx, false, (*catalog.Tx).MakeLiveReplica)
}

// IsLive reports whether it does.
func (d *DB) IsLive() bool { return d.parts.Catalog.IsLiveReplica() }

// SetConsistent says whether each read of the latest state in this process catches up with the upstream first.
func (d *DB) SetConsistent(on bool) { d.parts.Consistent.Store(on) }

// AllowStaleReads lets a tool read a consistent live file as it is, while it has never reached a holder.
// Each such read calls warn.
func (d *DB) AllowStaleReads(warn func()) { d.parts.WarnStale.Store(&warn) }

// MayHaveCommitsAfter is false if the file has no commit after a revision. It asks no bucket, so it suits a poll.
func (d *DB) MayHaveCommitsAfter(ctx context.Context, revision int64) bool {
	d.parts.Watched.Store(true)
	at, err := d.Position(ctx)
	return err != nil || at.Transaction > revision
}

// TakeWatched reports whether MayHaveCommitsAfter was called since the last call, and so somebody waits for commits.
func (d *DB) TakeWatched() bool { return d.parts.Watched.Swap(false) }

// SetGuestsConsistent stores the same for the other processes of a live file.
func (d *DB) SetGuestsConsistent(ctx context.Context, on bool) error {
	return d.aside(ctx, false, func(tx *catalog.Tx) error { return tx.SetConsistentReads(on) })
}

// GuestsAreConsistent reports what a live file has stored by that. It is false if the file cannot be read.
func (d *DB) GuestsAreConsistent(ctx context.Context) (on bool) {
	if !d.IsLive() {
		return false
	}
	err := d.read(ctx, func(v *catalog.View) (err error) {
		on, err = v.HasConsistentReads()
		return err
	})
	return err == nil && on
}

// BeforeUpdate brings a live database up to date, for reads whose result the caller writes back without
// a condition. It does nothing for other databases.
func (d *DB) BeforeUpdate(ctx context.Context) error {
	ctx, end, err := d.parts.Begin(ctx)
	if err != nil {
		return err
	}
	return end(d.parts.BeforeUpdate(ctx))
}

// BeforeDecision is BeforeUpdate for reads that a commit will check. An outage fails it only in a consistent database.
func (d *DB) BeforeDecision(ctx context.Context) error { return d.parts.BeforeDecision(ctx) }

// AcceptGuests lets other processes write and fetch through the holder of a live file, until stop is called.
func (d *DB) AcceptGuests() (stop func(context.Context), err error) { return d.parts.Listen() }

// MakeWhole turns a partial file that lacks nothing into an ordinary one.
func (d *DB) MakeWhole(ctx context.Context) error {
	return d.aside(ctx, false, (*catalog.Tx).MakeComplete)
}

// LastLocated returns the last chunk of a partial file whose location is known.
func (d *DB) LastLocated(ctx context.Context) (chunk int64, err error) {
	err = d.read(ctx, func(v *catalog.View) (err error) {
		chunk, err = v.LastLocatedChunk()
		return err
	})
	return chunk, err
}

// PutLocations records where the chunks of a partial file lie.
func (d *DB) PutLocations(ctx context.Context, locations []PackLocations) error {
	return d.aside(ctx, false, func(tx *catalog.Tx) error {
		for i := range locations {
			if err := tx.PutLocations(&locations[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// EachLocations calls fn with the locations of all chunks of a partial file, some of one pack at a time.
func (d *DB) EachLocations(ctx context.Context, fn func(*PackLocations)) error {
	return d.read(ctx, func(v *catalog.View) error { return v.EachLocations(fn) })
}

// Locator returns where a bucket has a chunk, and whether it has it.
type Locator = func(*catalog.Chunk) (catalog.Location, bool)

// Relocate records where the chunks of a partial file lie now.
func (d *DB) Relocate(ctx context.Context, locate Locator) error {
	return d.aside(ctx, false, func(tx *catalog.Tx) error { return tx.Relocate(locate) })
}

// Missing returns up to limit chunks after a row that the file lacks, ascending.
func (d *DB) Missing(ctx context.Context, after int64, limit int) (chunks []ChunkRef, err error) {
	err = d.read(ctx, func(v *catalog.View) error {
		return v.MissingChunks(after, func(c *catalog.Chunk) bool {
			chunks = append(chunks, ChunkRef{Chunk: c.ID, Size: c.Size})
			return len(chunks) < limit
		})
	})
	return chunks, err
}

// Whereabouts is where a chunk is now.
type Whereabouts struct {
	Chunk     catalog.Chunk
	Locations *PackLocations // that the chunk is among, or nil when that is not known
}

// Whereabouts returns where chunks are. One that no longer exists has no digest.
func (d *DB) Whereabouts(ctx context.Context, chunks []ChunkRef) (all []Whereabouts, err error) {
	err = d.read(ctx, func(v *catalog.View) error {
		partial, err := v.IsPartial()
		if err != nil {
			return err
		}
		var known *PackLocations
		for _, e := range chunks {
			c, found, err := v.FindChunk(e.Chunk)
			if err != nil {
				return err
			}
			if !found {
				c = catalog.Chunk{ID: e.Chunk}
			}
			if partial && (known == nil || !has(known, e.Chunk)) {
				if known, err = v.LocationsOf(e.Chunk); err != nil {
					return err
				}
			}
			all = append(all, Whereabouts{c, known})
		}
		return nil
	})
	return all, err
}

// Locate sets the Locations of chunks of a partial file, whose rows the caller has. It is fastest if the rows
// ascend.
func (d *DB) Locate(ctx context.Context, chunks []Whereabouts) error {
	return d.read(ctx, func(v *catalog.View) (err error) {
		var known *PackLocations
		for i := 0; i < len(chunks) && err == nil; i++ {
			if known == nil || !has(known, chunks[i].Chunk.ID) {
				known, err = v.LocationsOf(chunks[i].Chunk.ID)
			}
			chunks[i].Locations = known
		}
		return err
	})
}

func has(p *PackLocations, chunk int64) bool {
	_, found := p.Find(chunk)
	return found
}

// ReadRecord fills data with the verified bytes of a chunk that the file has.
func (d *DB) ReadRecord(ctx context.Context, c *catalog.Chunk, data []byte) error {
	return d.readRecord(ctx, payload.RecordLocation(c), c.Digest, data)
}

// SetUpstream sends reads of missing content to r; nil turns that off.
func (d *DB) SetUpstream(r payload.Upstream) { d.parts.Payloads.SetUpstream(r) }

// aside commits a change that is local to this file; see [commit.Queue.WriteLocal].
func (d *DB) aside(ctx context.Context, chunks bool, write func(*catalog.Tx) error) error {
	ctx, end, err := d.parts.Begin(ctx)
	if err != nil {
		return err
	}
	if d.parts.Queue == nil {
		return end(d.parts.ReadOnly)
	}
	return end(d.parts.Queue.WriteLocal(ctx, chunks, write))
}
