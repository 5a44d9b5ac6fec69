package bucketdb

import (
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// bug is a wrong text in place of a right one, and the simulation that must notice it.
type bug struct {
	name, simulation   string
	file, right, wrong string
}

const (
	ofPushes, ofLive, ofHosts = "TestSimulation", "TestSimulationOfLiveDatabases", "TestSimulationOfHosts"

	appending  = "internal/batchlog/append.go"
	writing    = "internal/bucket/log.go"
	collecting = "internal/collect/collect.go"
	relating   = "internal/lineage/relate.go"
)

func bugs() []bug {
	return []bug{
		{"a lost race counts as won", ofPushes, appending, "bytes.Equal(stored, sent)", "bytes.Equal(stored, stored)"},
		{"batches replace what is there", ofPushes, appending, "Mode: objectstore.Create, Extensions:", "Extensions:"},
		{"a batch that may still arrive counts as failed", ofPushes, appending, "mayStillArrive = mayStillArrive || objectstore.MayTakeEffect(err) ||", "mayStillArrive = mayStillArrive ||"},
		{"rows name chunks that are not written yet", ofPushes, "send.go", "if !more {\n\t\tu.endPosition.Chunk = s.targetPosition.Chunk", "if !more {\n\t\tu.endPosition.Chunk = s.targetPosition.Chunk\n\t}\n\tif true {"},
		{"a push forgets the horizon", ofPushes, writing, "next.Identity, next.Previous = w.Identity, w.Last.Sum", "next.Identity, next.Previous, next.Horizon = w.Identity, w.Last.Sum, 0"},
		{"a lost pack counts as written", ofPushes, writing, "tries == maxPackTries:\n\t\t\treturn err", "tries == maxPackTries:\n\t\t\treturn nil"},
		{"names of packs ignore the horizon", ofPushes, writing, "uint64(horizon)+1", "0"},
		{"GC writes no horizon", ofPushes, collecting, "for len(c.garbage) > 0 {", "for false {"},
		{"GC deletes what was named meanwhile", ofPushes, collecting, "delete(c.garbage, p.Name)", ""},
		{"GC deletes nothing", ofPushes, collecting, "c.deletePacks, ", ""},
		{"an unknown outcome is reported as not written", ofLive, "live.go", "CodeUnknownOutcome, message, err)", "CodeNotWritten, message, err)"},
		{"a write that only the bucket has is reported as not written", ofLive, "live.go", "(CodeNotHere,", "(CodeNotWritten,"},
		{"a write is refused on stale state", ofLive, "live.go", "case group.WaitedBeforeBegin && a.hasCaughtUp:", "case group.WaitedBeforeBegin:"},
		{"a file that fell behind counts as current", ofLive, "live.go", "case group.Before != p.log.End():", "case false:"},
		{"a sync ends after one window", ofLive, "follower.go", "return atEnd, f.lockAndApply(", "return true, f.lockAndApply("},
		{"a batch names an uploaded pack that GC has passed", ofLive, "uploader.go", "bucket.PackTimestamp(pack.Name) > horizon", "bucket.PackTimestamp(pack.Name) > 0"},
	}
}

func bugsOfExpiry() []bug {
	const removing, repacking = "internal/collect/remove.go", "internal/collect/repack.go"
	return []bug{
		{
			"batches are deleted", ofPushes, "internal/batchlog/tombstone.go",
			"_, err := l.store.Put(ctx, Path(t.Number), objectstore.Bytes(t.Encode(l.identity)), nil)", "err := objectstore.Store.Delete(l.store, ctx, Path(t.Number))",
		},
		{"any tombstone counts as that of the batch sent", ofPushes, appending, "expired.Sum == bucketformat.BatchDigest(sent)", "expired.Number == n"},
		{"tombstones come before the base", ofPushes, collecting, "{c.commitPlan,", "{c.writeTombstones, c.commitPlan,"},
		{"a base is committed without its snapshot", ofPushes, collecting, "c.snapshot); err != nil {", "c.snapshot); err != nil && false {"},
		{"snapshots after the base are deleted", ofPushes, removing, "s.Number <= c.base.Number &&", "c.base.Number > 0 &&"},
		{"a batch whose answer was lost counts as another's", ofLive, appending, "return l.isSentBatch(n, there, data)", "return l.isSentBatch(n, there, nil)"},
		{"packs are deleted before they are retired", ofPushes, collecting, "{c.commitPlan,", "{c.deletePacks, c.commitPlan,"},
		{"a writer trusts that the log has its chunks", ofPushes, "internal/lineage/tail.go", "if c.bookmark.StateHash ==", "if true || c.bookmark.StateHash =="},
		{"a replica trusts that it has the log's chunks", ofPushes, "pull.go", "theirs != nil && *own == *theirs", "theirs != nil"},
		{
			"any snapshot of a number counts as the one that the log names", ofPushes, "internal/bucket/layout.go",
			`name += "-" + hex.EncodeToString(s.Sum[:bucketformat.DigestBytesInName])`,
			`if s.Kind == SnapshotRegular { s.Sum = digest.Digest{} }; name += "-" + hex.EncodeToString(s.Sum[:bucketformat.DigestBytesInName])`,
		},
		{"content in the base's own batch is not moved", ofPushes, repacking, "inLog && n <= c.base.Number:", "inLog && n < c.base.Number:"},
		{"a forget beside a push goes unnoticed", ofPushes, "send.go", "err == nil && now.Forgets != at.Forgets", "err == nil && now.Forgets < at.Forgets"},
		{"forgotten rows count as common", ofPushes, relating, "\treturn c.hadCommit(ctx, l)\n", "\treturn true, nil\n"},
		{"what a tombstone stands for counts as common", ofPushes, relating, "if l.After.Transaction == 0 {", "if l.After.Transaction == 0 || l.Expired != nil {"},
		{"snapshots are not encrypted", ofPushes, "encrypted.go", "return strings.HasPrefix(", "return strings.HasPrefix(string(path), bucket.SnapshotPrefix) || strings.HasPrefix("},
		{"GC has no grace period", ofPushes, "internal/collect/base.go", "now.Sub(t) >= c.Grace", "!now.Before(t)"},
		{"purged content stays in packs that are not thin", ofPushes, repacking, "case erases && s.waste > 0:", "case erases && false:"},
		{"the old spare is deleted though the new one was not written", ofPushes, "internal/collect/spare.go", "if err != nil && !errors.Is(err, objectstore.ErrAlreadyExists)", "if false && !errors.Is(err, objectstore.ErrAlreadyExists)"},
	}
}

func bugsOfTrimming() []bug {
	const ofTrims = "TestSimulationOfTrimming"
	return []bug{
		{"a stray counts as written", ofTrims + "/live", writing, "err = cmp.Or(w.checkUntrimmed(ctx, b.Number), err)", "_ = w.checkUntrimmed"},
		{"a trimmed number counts as the end of the log", ofTrims + "/live", "internal/batchlog/tail.go", "if trimmed || l.CachedTrim().Covers(next-1) {", "if trimmed && !atEnd {"},
		{"a missing trim counts for later bases", ofTrims + "/live", "internal/batchlog/trim.go", "l.trim.untrimmedBase.Store(base)", "l.trim.untrimmedBase.Store(base + 1000)"},
		{"tombstones go without the trim", ofTrims, "internal/collect/trim.go", "if to != t.stored.Trim {", "if t.stored.After == 0 {"},
	}
}

func bugsOfReplay() []bug {
	const in = "../internal/history/replay/"
	return []bug{
		{"a forget takes the base of a replay", ofHosts, "relation.go", "mark.Revision = l.After.Transaction", "mark.Revision = 0"},
		{"a replay brings back what was purged", ofHosts, in + "purge.go", "c.leftOut = ReasonPurged", `c.leftOut = ""`},
		{"a replay drops the file's own purge", ofHosts, in + "replay.go", "r.repeatPurges, ", ""},
		{"a replay removes what the other side rewrote", ofHosts, in + "step.go", " && c.now.Digest == c.before.Digest", ""},
		{"a replay counts the nights of all hosts together", ofHosts, in + "replay.go", "Destinations: info.Destinations, ", ""},
	}
}

func bugsOfRescue() []bug {
	const ofRepairs, ofRollbacks, in = "TestARepairOnlyAdds", "TestSimulationOfARollback", "internal/rescue/"
	return []bug{
		{"a repair repeats a forget", ofRepairs, "cache_resend.go", "s.isAhead && !s.hasExtraForgets && onlyAdds", "s.isAhead && (onlyAdds || true)"},
		{"a repair brings a run back twice", ofRepairs, in + "rescue.go", "!s.IsMinor && !s.IsInTarget", "!s.IsMinor"},
		{"a repair brings back what was purged", ofRepairs, in + "purges.go", "err != nil || !p.Any", "true"},
		{"a lost import replaces a newer one", ofRepairs, "../internal/history/backups/restore.go", "if !b.isNewer(other, b.commit) {", "if true {"},
		{"no file keeps a doubtful batch", ofRollbacks, "live.go", "err = saved.Apply(ctx, b.Before, b.After, b.Rows.Pages())", "_ = ctx"},
		{"a repair swallows another writer's batches", ofRollbacks, "repair.go", "if !had {", "if !had && false {"},
		{"a write checks only the batch before it", ofRollbacks, "rollback.go", "if last.Number > max(1, c.gaplessUpTo.Load()) {", "if false {"},
	}
}

func bugsOfHandover() []bug {
	const ofHandovers, in = "TestSimulationOfHandovers", "handover.go"
	return []bug{
		{"a machine hands over before its last push", ofHandovers, in, "switch err := w.push(ctx); {", "switch err := ctx.Err(); {"},
		{"a new machine starts without the last commits", ofHandovers, "replicate_start.go", "!r.isKnownBehind || round == maxRounds", "true || round == maxRounds"},
		{"a replaced machine takes the database back", ofHandovers, "replicate_start.go", "h.record.isNew() || h.hasHeld", "true"},
		{"a push drops the claim", ofHandovers, writing, "next.SetClaim(claim)", "_ = claim"},
	}
}

// TestSimulationsCatchPlantedBugs compiles the package with one bug at a time and expects
// a simulation to name a seed. That takes STARDUST_LONG=1; without it, the test only checks
// that each bug can still be planted.
func TestSimulationsCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	for _, b := range slices.Concat(bugs(), bugsOfExpiry(), bugsOfTrimming(), bugsOfReplay(), bugsOfRescue(), bugsOfHandover()) {
		t.Run(b.name, func(t *testing.T) {
			plant.Bug{File: b.file, Right: b.right, Wrong: b.wrong}.Check(t, b.simulation)
		})
	}
}
