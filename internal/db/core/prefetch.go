package core

import (
	"cmp"
	"context"
	"slices"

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

// PrefetchProgress says how far [Tree.PrefetchAll] has come.
type PrefetchProgress struct{ Files, Bytes, TotalBytes int64 }

// PrefetchAll downloads the files at and beneath some paths, with few requests, so that later reads find them in the cache.
// v's revision must be pinned. It returns the errors of reading those files.
func (v Tree) PrefetchAll(paths []string, progress func(PrefetchProgress)) error {
	files, err := v.filesBeneath(paths)
	if err != nil {
		return WithOp(OpOpen, err)
	}
	// Files that were written together lie together in the bucket.
	slices.SortFunc(files, func(a, b prefetchedFile) int {
		return cmp.Or(cmp.Compare(a.revision, b.revision), cmp.Compare(a.entity, b.entity))
	})
	var done PrefetchProgress
	digests := make([]digest.Digest, len(files))
	for i, f := range files {
		digests[i], done.TotalBytes = f.digest, done.TotalBytes+f.size
	}
	for len(files) > 0 {
		count := max(v.Prefetch(digests), 1)
		for _, f := range files[:count-1] {
			done.Bytes += f.size
		}
		// Prefetch may have covered only a part of the last file, and reports no error.
		if _, err := v.writePayloadFrom(&progressWriter{&done, progress}, digests[count-1], 0); err != nil {
			return err
		}
		done.Files, files, digests = done.Files+int64(count), files[count:], digests[count:]
		progress(done)
	}
	return nil
}

type prefetchedFile struct {
	digest                 digest.Digest
	entity, revision, size int64
}

func (v Tree) filesBeneath(paths []string) (files []prefetchedFile, _ error) {
	for _, path := range paths {
		top, err := v.NodeAtPath(path)
		if err != nil {
			return nil, err
		}
		for step, err := range (exportedTree{v}).Walk(top.Entity) {
			if err != nil {
				return nil, err
			}
			if n := step.Node; n.File {
				files = append(files, prefetchedFile{n.Digest, n.Entity, n.Revision, n.Size})
			}
		}
	}
	return files, nil
}

// progressWriter only counts what it is given.
type progressWriter struct {
	done   *PrefetchProgress
	report func(PrefetchProgress)
}

func (w *progressWriter) Write(p []byte) (int, error) {
	w.done.Bytes += int64(len(p))
	w.report(*w.done)
	return len(p), nil
}
