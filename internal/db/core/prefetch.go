package core

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// PrefetchFiles is [Tree.Prefetch] for paths. It skips those that name no file.
func (v Tree) PrefetchFiles(paths []string) int {
	digests := make([]digest.Digest, len(paths))
	for i, path := range paths {
		if n, err := v.NodeAtPath(path); err == nil && n.File {
			digests[i] = n.Digest
		}
	}
	return v.Prefetch(digests)
}

// PrefetchBesideCatchUp begins to download the small file that a path has in the local tables, for a caller that is about to
// catch up with the bucket and read that path. Most files have not changed, and the read then takes one round trip instead of
// two. The caller calls finish after the catch-up, which waits for the download if that is needed, and else ends it.
func (v Tree) PrefetchBesideCatchUp(path string) (finish func(isNeeded bool)) {
	local := v.WithoutCatchUp()
	before, err := local.NodeAtPath(path)
	if err != nil || !before.File || before.Size > chunk.Min || catalog.IsMemoryOnly(v.Context()) {
		return func(bool) {}
	}
	ctx, cancel := context.WithCancel(v.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		local.WithContext(ctx).Prefetch([]digest.Digest{before.Digest})
	}()
	return func(isNeeded bool) {
		defer cancel()
		if now, err := local.NodeAtPath(path); !isNeeded || err != nil || now.Digest != before.Digest {
			cancel()
		}
		<-done
	}
}
