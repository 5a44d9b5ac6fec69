package open

import (
	"os"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// showIndexing shows a bar if an open with these options builds the indexes of a large file. Call end after that open.
func (o *Opener) showIndexing(file string, options *stardust.Options) (end func()) {
	var bar *ui.Bar
	var size int64
	var isOver atomic.Bool // a later build is part of a compaction, which may have a bar of its own
	options.Indexing = func(done float64) {
		if isOver.Load() {
			return
		}
		if bar == nil {
			if info, err := os.Stat(file); err == nil {
				size = info.Size()
			}
			bar = o.NewBar("indexing", size)
		}
		bar.Set(int64(done * float64(size)))
	}
	return func() {
		if isOver.Store(true); bar != nil {
			bar.Done(size)
		}
	}
}
