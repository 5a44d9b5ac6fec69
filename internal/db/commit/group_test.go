package commit

import (
	"errors"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/db/tree"
)

var errDisk = errors.New("the disk failed")

func publishing(w Write) Write {
	w.Chunks = true
	return w
}

func TestWaitingWritesShareOneCommitAndSeeEachOther(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		revisions, errs := q.together(publishing(mkdir("a")), mkdir("a"), publishing(mkdir("b")))
		if errs[0] != nil || !tree.Refused(errs[1]) || errs[2] != nil || !slices.Equal(revisions, []int64{2, 0, 4}) {
			t.Errorf("revisions %v, errors %v", revisions, errs)
		}
		if q.syncs != 1 {
			t.Errorf("chunks were flushed %d times", q.syncs)
		}
		u.mustHaveSeen("turn, append 0-4")
		q.mustHave("a b")
	})
}

func TestAGroupThatFailsIsCommittedWriteByWrite(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		revisions, errs := q.together(mkdir("a"), Write{Plan: func(*Plan) error { return errDisk }}, mkdir("b"))
		if errs[0] != nil || !errors.Is(errs[1], errDisk) || errs[2] != nil || !slices.Equal(revisions, []int64{2, 0, 4}) {
			t.Errorf("revisions %v, errors %v", revisions, errs)
		}
		u.mustHaveSeen("turn, append 0-2, append 2-4")
		q.mustHave("a b")
	})
}

func TestAFailedFlushFailsOnlyTheWritesThatPublishChunks(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		q.syncErr = errDisk
		if _, errs := q.together(publishing(mkdir("a")), mkdir("b")); !errors.Is(errs[0], errDisk) || errs[1] != nil {
			t.Errorf("errors %v", errs)
		}
		q.mustHave("b")
	})
}
