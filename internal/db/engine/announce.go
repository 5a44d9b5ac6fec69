package engine

import (
	"context"
	"io"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/db/payload"
)

// The first commit of an import may be hours away. If it is killed before that, nothing would tell an
// export that deletes of the files that never arrived. So an import that has found announceBytes of new
// content marks its run in a commit of its own. A smaller one stays one commit, and an unchanged one none.
const announceBytes = 1 << 20

// announcement is what the workers of an import share for that.
type announcement struct {
	newBytes  atomic.Int64
	announced atomic.Int64 // commits: none or one
}

// newContentMeter reads a file for an upload, and counts the new content that it has.
type newContentMeter struct {
	target  *ImportTarget
	ctx     context.Context //nolint:containedctx // that of the upload
	from    io.Reader
	upload  *payload.Upload
	counted int64
	err     error // of the commit
}

// Read implements io.Reader.
func (m *newContentMeter) Read(p []byte) (int, error) {
	m.err = m.count(m.upload.NewBytes())
	if m.err != nil {
		return 0, m.err
	}
	return m.from.Read(p)
}

// count takes the file's new bytes so far, and announces the run if they make it large enough.
func (m *newContentMeter) count(bytes int64) error {
	t := m.target
	more := bytes - m.counted
	m.counted = bytes
	total := t.newBytes.Add(more)
	if !t.Announces || total < announceBytes || total-more >= announceBytes {
		return nil
	}
	if err := t.run.Announce(m.ctx); err != nil {
		return err
	}
	t.announced.Add(1)
	return nil
}
