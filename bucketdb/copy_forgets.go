package bucketdb

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/replica"
)

// compareForgets is compare where either file has forgotten. Unless the source has been in
// exactly the target's state, the target has to take all of its rows.
func (c *copier) compareForgets(ctx context.Context) (exact bool, err error) {
	if exact, err = passedThrough(ctx, c.from, c.db, c.goal, c.local); err != nil || exact {
		return exact, err
	}
	behind, err := passedThrough(ctx, c.db, c.from, c.local, c.goal)
	if err != nil {
		return false, err
	}
	var source *batch.State
	err = c.from.view(ctx, func(from database) (err error) {
		source, err = stateOf(ctx, from, c.goal)
		return err
	})
	if err != nil {
		return false, err
	}
	common, err := lastShared(ctx, c.db, source.Records, 0)
	if err != nil {
		return false, err
	}
	if had, err := hadLastOf(ctx, c.from, c.db, c.local); err != nil {
		return false, err
	} else if had {
		common = c.local.Transaction
	}
	what := fmt.Sprintf("one is at revision %d, the other at %d, and each has something the other lacks", c.goal.Transaction, c.local.Transaction)
	switch {
	case behind, common == c.goal.Transaction && common < c.local.Transaction:
		return false, c.behind()
	case common == c.local.Transaction:
		if what, err = ownPayload(ctx, c.db, source, 0); err != nil || what == "" {
			return false, err
		}
	}
	return false, &DivergedError{Revision: common, What: what}
}

// passedThrough reports whether one file has been in the state in which another is.
func passedThrough(ctx context.Context, one, other database, end, otherEnd replica.Position) (bool, error) {
	tip, err := tipOf(ctx, other, otherEnd)
	if err != nil {
		return false, err
	}
	return wasAt(ctx, one, end, otherEnd, batch.Fingerprint(otherEnd, &tip))
}

// hadLastOf reports whether one file has, or has just forgotten, the last transaction of another.
func hadLastOf(ctx context.Context, one, other database, otherEnd replica.Position) (bool, error) {
	tip, err := tipOf(ctx, other, otherEnd)
	if err != nil {
		return false, err
	}
	return one.HadRecord(ctx, otherEnd.Transaction, catalog.ShortSum(tip.Record))
}

// copyDifference takes the target to the state of a source that has forgotten.
func (c *copier) copyDifference(ctx context.Context, exact bool) error {
	from, most := c.local, math.MaxInt
	if !exact {
		from, most = replica.Position{}, 0
	}
	d, err := differenceOf(ctx, c.from, from, c.options.At, most)
	if err != nil {
		return err
	}
	bring := func(chunks []replica.Chunk, to draft) error {
		for _, chunk := range chunks {
			if err := c.chunk(ctx, to, chunk); err != nil {
				return err
			}
		}
		return nil
	}
	if d.state != nil {
		return c.takeState(ctx, d.state, bring)
	}
	if err := c.install(ctx, d.goal, d.rows, bring); err != nil {
		return err
	}
	c.applied(d.goal, d.rows, 1)
	return nil
}

// bookmarkCopy notes in a file what it shares with the file at a path, if it is pushed there: a
// file that is only read from stays as it is. See [bucket.bookmark] for errors.
func bookmarkCopy(ctx context.Context, from fileRows, to database, path string) {
	if places, _ := from.Pushes().Pushes(); !slices.ContainsFunc(places, func(place string) bool { return samePath(place, path) }) {
		return
	}
	at, err := to.Position(ctx)
	if err != nil {
		return
	}
	if tip, err := tipOf(ctx, to, at); err == nil {
		_ = from.SetBookmark(replica.Bookmark{Place: placeOf([]byte(resolved(path))), State: batch.Fingerprint(at, &tip)})
	}
}

func samePath(a, b string) bool { return resolved(a) == resolved(b) }

// resolved returns a path in the one form that its directory has.
func resolved(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}
