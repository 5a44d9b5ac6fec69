package importer

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// inode is a file with several names.
type inode struct{ device, number uint64 }

// inodeContent is the content of such a file as it was at a change.
type inodeContent struct {
	committed bool // otherwise it is still being stored
	digest    digest.Digest
	size      int64
	ctime     int64
	holes     bool
}

// worthWaiting is the size from which a file is not read under a second name
// while it is being stored under the first. Small ones are read faster than
// remembered.
const worthWaiting = 1 << 20

// remember notes the content of a file with several names, once it is committed.
func (im *importer) remember(item *Item) {
	content, ok := item.Content.(interface{ Digest() digest.Digest })
	if !ok || !item.stat.Linked() || item.looked.Sub(time.Unix(0, item.stat.CTime)) < localfs.Granularity {
		return
	}
	im.linking.Lock()
	defer im.linking.Unlock()
	im.inodes[inode{item.stat.Device, item.stat.Inode}] = inodeContent{true, content.Digest(), item.stat.Size, item.stat.CTime, item.holes}
}

// knownContent returns the content of a file that was stored under another of its names
// and did not change since, or says to come back later: it is still being stored.
func (im *importer) knownContent(item *Item) (content Content, later bool) {
	s := &item.stat
	if !s.Linked() || im.o.DryRun {
		return nil, false
	}
	im.linking.Lock()
	defer im.linking.Unlock()
	key := inode{s.Device, s.Inode}
	c, found := im.inodes[key]
	switch {
	case !found:
		im.inodes[key] = inodeContent{}
	case !c.committed:
		return nil, s.Size >= worthWaiting && !item.late
	case c.size == s.Size && c.ctime == s.CTime:
		item.holes = c.holes
		return im.to.Published(c.digest, c.size), false
	}
	return nil, false
}

// later defers a name of a file that is being stored under another name.
func (im *importer) later(item *Item) {
	im.linking.Lock()
	defer im.linking.Unlock()
	item.late = true
	im.late = append(im.late, item)
}

// storeLate stores the deferred names, when everything else is committed.
func (im *importer) storeLate(ctx context.Context) error {
	for i := 0; i < len(im.late); i += batchItems {
		items := im.late[i:min(len(im.late), i+batchItems)]
		stored := items[:0:0]
		for _, item := range items {
			ok, err := im.tryItem(ctx, item)
			if err != nil {
				abandon(stored)
				return err
			}
			if ok {
				stored = append(stored, item)
			}
		}
		if err := im.commit(ctx, stored, nil); err != nil {
			return err
		}
	}
	return nil
}

func abandon(items []*Item) {
	for _, item := range items {
		if item.Content != nil {
			item.Content.Abandon()
		}
	}
}
