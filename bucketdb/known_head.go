package bucketdb

import (
	"context"
	"encoding/json"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
)

// The replica in a cache is opened by every short process, and mostly finds nothing new. Comparing it with the log takes
// several round trips, and a download of the last batch, which may have megabytes. So the replica stores that batch's
// header. If the log still ends with the same object, the next process continues as if the last one had stayed open.

// rememberHead stores the header of the batch with which a cached replica ends. A failure only costs time.
func rememberHead(ctx context.Context, db database, o *PullOptions, head *batchlog.Batch) {
	if !o.isCacheReplica || db.file() == nil || head == nil || head.IsHeaderOnly || head.Expired != nil {
		return
	}
	_ = db.file().SetKnownHead(ctx, encodeKnownHead(head))
}

func encodeKnownHead(head *batchlog.Batch) string {
	text, _ := json.Marshal(head.Header()) // an empty text means that none is known
	return string(text)
}

// resumeAtKnownHead reports whether the file is known to have all of the log. It then sets the puller's head.
func (p *puller) resumeAtKnownHead(ctx context.Context) bool {
	if !p.options.isCacheReplica || p.db.file() == nil || p.isCloning || p.wantedKeepSetting != p.currentKeepSetting {
		return false
	}
	// After any error, the full comparison decides.
	var head batchlog.Batch
	text, err := p.db.file().KnownHead(ctx)
	if err != nil || json.Unmarshal([]byte(text), &head) != nil || head.Batch == nil {
		return false
	}
	at, err := p.db.Position(ctx)
	if err != nil || at != head.After || head.Identity != p.bucket.Identity {
		return false
	}
	if hasTip, _ := lineage.HadTip(ctx, p.db, at, &head); !hasTip {
		return false
	}
	p.bucket.RaiseHeadHint(head.Number)
	if !p.options.isFreshClone && !p.bucket.Log.IsStillHead(ctx, &head) {
		return false
	}
	p.head, p.lastBatch, p.localPosition, p.report.Revision = &head, &head, at, at.Transaction
	return true
}
