package replica

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// KeepNothing makes a file give up each chunk soon after its commit, without asking the bucket, because a cache outside of
// the file has the content. Call it before the Keeper is used. It does nothing if the Keeper evicts nothing.
func (k *Keeper) KeepNothing(ctx context.Context) error {
	if k == nil || k.evictor == nil {
		return nil
	}
	k.evictor.keepsNothing = true
	return k.db.read(ctx, func(v *catalog.View) error {
		at, err := v.Position()
		if !v.MayHaveLocalChunks() {
			k.evictor.hand = at.Chunk
		}
		return err
	})
}

// drain evicts all chunks after the hand. No earlier chunk gets a record again, so it reads each row once. r.turn is held.
func (r *evictor) drain(ctx context.Context) error {
	for {
		var victims []Whereabouts
		var at Position
		err := r.db.read(ctx, func(v *catalog.View) (err error) {
			if at, err = v.Position(); err != nil {
				return err
			}
			return v.LocalChunks(r.hand, func(c *catalog.Chunk) bool {
				victims = append(victims, Whereabouts{Chunk: *c})
				return len(victims) < evictedTogether
			})
		})
		if err == nil && len(victims) > 0 {
			err = r.evict(ctx, victims)
		}
		if err != nil {
			return err
		}
		if len(victims) < evictedTogether {
			r.hand = at.Chunk
			return nil
		}
		r.hand = victims[len(victims)-1].Chunk.ID
	}
}
