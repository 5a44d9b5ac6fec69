package storeurl

import (
	"context"
	"io"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// Default returns a new registry of the schemes file, memory and s3, which take their
// options from [Options].
//
// Deprecated: Use [Registry.Register] with each driver's Opener.
func Default() *Registry {
	return &Registry{map[string]func(*Options) Opener{
		"file":   func(o *Options) Opener { return file.Opener(&o.File) },
		"memory": func(o *Options) Opener { return memory.Opener(&o.Memory) },
		"s3":     func(o *Options) Opener { return s3.Opener(&o.S3) },
	}}
}

// Open opens the store of a URL with the [Default] registry.
//
// Deprecated: Use [Registry.Open].
func Open(ctx context.Context, rawURL string, options *Options) (objectstore.Store, io.Closer, error) {
	return Default().Open(ctx, rawURL, options)
}
