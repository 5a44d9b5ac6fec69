package bucketdb

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// provenBatches is how many of a bucket's newest batches a clone takes proofs from. Their tombstones know commits
// that the bucket has forgotten.
const provenBatches = 14

// keepProofs gives a new clone of a bucket the proofs by which it can push to the other remotes of its database.
// Without a forget, the clone's own rows and journal will prove all of that.
func (p *puller) keepProofs(ctx context.Context) error {
	file, head := p.db.file(), p.head
	if head == nil || head.After.Forgets == 0 || p.options.isCacheReplica {
		return nil
	}
	proofs, err := proofsOf(ctx, file, p.localPosition.Transaction)
	if err != nil {
		return err
	}
	if !p.options.isServiceRestore { // a service waits for each request
		proofs = append(proofs, lineage.ProofsOfLog(ctx, p.bucket.View(head), provenBatches)...)
	}
	return file.AddProofs(ctx, provingUpTo(proofs, p.localPosition.Transaction))
}

// inheritProofs gives a file the proofs of another, whose commits it has had up to a revision.
func inheritProofs(ctx context.Context, from, to *replica.DB, last int64) error {
	at, err := from.Position(ctx)
	if err != nil || at.Forgets == 0 {
		return err
	}
	proofs, err := proofsOf(ctx, from, last)
	if err != nil {
		return err
	}
	return to.AddProofs(ctx, proofs)
}

// proofsOf returns the proofs of a file's commits up to a revision: its stored ones, and those that its rows give.
func proofsOf(ctx context.Context, file *replica.DB, last int64) ([]replica.Proof, error) {
	gaps, errGaps := file.Gaps(ctx)
	stored, errStored := file.Proofs(ctx)
	proofs, err := lineage.ProofsOfRows(ctx, file, gaps, last)
	return append(proofs, provingUpTo(stored, last)...), cmp.Or(errGaps, errStored, err)
}

func provingUpTo(proofs []replica.Proof, last int64) []replica.Proof {
	return slices.DeleteFunc(proofs, func(p replica.Proof) bool { return p.Transaction > last })
}

// recordRenumbered tells the new file of a replay which remotes have commits after the common revision. The replay has
// given those commits other numbers, so such a remote can never follow the new file. Another replay, from that
// remote, would only do the same to the first.
func recordRenumbered(ctx context.Context, old, replayed *replica.DB, common int64) error {
	states, errStates := old.RenumberedStates(ctx)
	bookmarks, errBookmarks := old.Bookmarks()
	for _, b := range bookmarks {
		if isRenumberedAt(b, common) {
			states = append(states, b.StateHash)
		}
	}
	err := cmp.Or(errStates, errBookmarks)
	if err != nil || len(states) == 0 {
		return err
	}
	return replayed.SetRenumberedStates(ctx, states)
}

// strandedRemotes returns the names of the remotes that recordRenumbered lists for this replay, other than the
// replay's source. The new file must not have inherited the old file's bookmarks yet.
func strandedRemotes(old, replayed *replica.DB, common int64) (stranded []string, _ error) {
	bookmarks, errBookmarks := old.Bookmarks()
	names, errNames := old.Pushes().PushedRemotes()
	for _, b := range bookmarks {
		isSource := lineage.BookmarkOf(replayed, b.RemoteID) != replica.Bookmark{}
		if isSource || !isRenumberedAt(b, common) {
			continue
		}
		name := ""
		i := slices.IndexFunc(names, b.BelongsToRemote)
		if i >= 0 {
			name = names[i]
		}
		stranded = append(stranded, name)
	}
	return stranded, cmp.Or(errBookmarks, errNames)
}

// isRenumberedAt reports whether a bookmark's remote has commits of the file after the common revision of a replay.
func isRenumberedAt(b replica.Bookmark, common int64) bool {
	return b.Revision > common && b.StateHash != 0
}

// wasRenumbered reports whether a remote is in a state that recordRenumbered has listed in a file.
func wasRenumbered(ctx context.Context, db database, remote lineage.Log) bool {
	if db.file() == nil || remote.Head() == nil {
		return false
	}
	states, _ := db.file().RenumberedStates(ctx) // the list only chooses the advice of a refusal
	return slices.Contains(states, remote.Head().AsTombstone().Fingerprint)
}
