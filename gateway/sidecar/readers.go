package sidecar

import (
	"context"
	"io"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// Programs that read the directory themselves (bindings/rust) have only an S3 client to ask the
// sidecar with. So it answers three kinds of keys itself; docs/design/formats-mirror.md has them.
const (
	identityKey   = ".stardust-mirror/identity"
	healPrefix    = ".stardust-mirror/heal/"
	refetchPrefix = ".stardust-mirror/refetch/"
)

// answerReader answers a read of one of the keys that the sidecar itself serves, and returns nil and no error for any
// other.
func (c *fallback) answerReader(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	doubted, refetch := strings.CutPrefix(string(path), refetchPrefix)
	suspect, heal := strings.CutPrefix(string(path), healPrefix)
	text := ""
	switch {
	case refetch:
		c.Doubt(objectstore.Path(doubted))
		return c.upstream.Get(ctx, objectstore.Path(doubted), options)
	case heal:
		// The check of a large copy may outlast the reader's patience.
		c.Heal(context.WithoutCancel(ctx), objectstore.Path(suspect))
	case path == identityKey:
		text = c.identity
	default:
		return nil, nil
	}
	size := int64(len(text))
	return &objectstore.GetResult{
		Meta: objectstore.ObjectMeta{Path: path, Size: size, ETag: "sidecar", LastModified: c.clock.Now()},
		End:  size, Body: io.NopCloser(strings.NewReader(text)),
	}, nil
}
