package sidecar

import (
	"context"
	"io"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// Programs that read the directory themselves (bindings/rust) have only an S3 client to ask the
// sidecar with. So it answers two kinds of keys itself; docs/formats-mirror.md has them.
const (
	identityKey = ".stardust-mirror/identity"
	healPrefix  = ".stardust-mirror/heal/"
)

// answerReader answers a read of one of those keys, and returns nil for any other.
func (c *fallback) answerReader(ctx context.Context, path objectstore.Path) *objectstore.GetResult {
	suspect, heal := strings.CutPrefix(string(path), healPrefix)
	text := ""
	switch {
	case heal:
		// The check of a large copy may outlast the reader's patience.
		c.Heal(context.WithoutCancel(ctx), objectstore.Path(suspect))
	case path == identityKey:
		text = c.identity
	default:
		return nil
	}
	size := int64(len(text))
	return &objectstore.GetResult{
		Meta: objectstore.ObjectMeta{Path: path, Size: size, ETag: "sidecar", LastModified: c.clock.Now()},
		End:  size, Body: io.NopCloser(strings.NewReader(text)),
	}
}
