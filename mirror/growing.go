package mirror

import (
	"cmp"
	"context"
	"io"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
)

// growing is a download's temporary file as reads see it before it is installed. The zero
// value has no bytes yet. It may be used concurrently.
type growing struct {
	mu      sync.Mutex
	now     growth
	readers int
	changed chan struct{} // closed at the next change; nil while nobody waits for one
	over    chan struct{} // closed by end; nil while nobody waits for that
}

// growth is one state of a growing file.
type growth struct {
	// file is nil until the remote has described the object.
	file       io.ReaderAt
	meta       objectstore.ObjectMeta
	attributes objectstore.Attributes
	// length is how many bytes from the first on may be read. The last byte counts only
	// once the object was checked, so that no read of wrong bytes ends well.
	length int64
	// resets counts how often bytes that could be read were given up.
	resets int
	// halted says that no bytes are to be expected soon, and over that the file is gone.
	halted, over bool
	// failure is the download's last.
	failure error
}

// look returns the state, and a channel that is closed when it has changed.
func (g *growing) look() (growth, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	return g.now, g.changed
}

func (g *growing) change(edit func(*growth)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	edit(&g.now)
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

// begin says that file, which is empty, gets the object of a result.
func (g *growing) begin(file io.ReaderAt, result *objectstore.GetResult) {
	g.change(func(now *growth) {
		now.file, now.meta, now.attributes, now.halted = file, result.Meta, result.Attributes, false
	})
}

// wrote says that the bytes [from, to) are in the file.
func (g *growing) wrote(from, to int64) {
	g.change(func(now *growth) {
		if now.halted = false; from <= now.length {
			now.length = max(now.length, min(to, now.meta.Size-1))
		}
	})
}

// reset gives up the bytes from an offset on. It is called before they are overwritten.
func (g *growing) reset(from int64) {
	g.change(func(now *growth) {
		if from < now.length {
			now.length = from
			now.resets++
		}
	})
}

// fail gives up all bytes after an attempt that failed: they may be what was wrong.
func (g *growing) fail(err error) {
	g.change(func(now *growth) { now.failure = cmp.Or(now.failure, err) })
	g.reset(0)
}

// halt says that the download backs off after an error.
func (g *growing) halt(err error) {
	g.change(func(now *growth) { now.halted, now.failure = true, err })
}

// end says that the file was installed or given up, and gives its readers a moment to open what
// they will go on in. Called before the path's turn ends, it lets them finish the version that
// they began, whatever is written next.
func (g *growing) end(err error) {
	g.change(func(now *growth) {
		if !now.over && g.over != nil {
			close(g.over)
		}
		if now.halted, now.over = true, true; isLocalFailure(err) {
			now.failure = err
		}
	})
	for {
		if _, changed := g.look(); !g.followed() || !awaitChange(context.Background(), changed) {
			return
		}
	}
}

// ended returns a channel that is closed by end.
func (g *growing) ended() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.over == nil {
		if g.over = make(chan struct{}); g.now.over {
			close(g.over)
		}
	}
	return g.over
}

// follow counts a reader that comes (1) or goes (-1).
func (g *growing) follow(n int) { g.change(func(*growth) { g.readers += n }) }

// followed reports whether a reader wants the bytes in order, and as soon as they arrive.
func (g *growing) followed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.readers > 0
}
