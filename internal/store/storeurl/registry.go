package storeurl

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/registry"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// Options are how a [Registry] opens stores. The zero value will do.
type Options struct {
	// Retry makes stores retry calls that failed for a transient reason; nil means that
	// they do not.
	Retry *retry.Options

	// S3 are the options of the scheme s3 of [Default].
	//
	// Deprecated: Register [s3.Opener].
	S3 s3.Options
	// File are the options of the scheme file of [Default].
	//
	// Deprecated: Register [file.Opener].
	File file.Options
	// Memory are the options of the scheme memory of [Default].
	//
	// Deprecated: Register [memory.Opener].
	Memory memory.Options
}

// Opener is [registry.Opener].
type Opener = registry.Opener

// Params is [registry.Params].
type Params = registry.Params

// Registry is a [registry.Registry] whose default schemes take their options from each call of
// Open. The zero value knows no scheme. It must not be added to while it is used.
type Registry struct {
	schemes map[string]func(*Options) Opener
}

// Register adds a scheme, replacing one of the same name.
func (r *Registry) Register(scheme string, open Opener) {
	if r.schemes == nil {
		r.schemes = map[string]func(*Options) Opener{}
	}
	r.schemes[scheme] = func(*Options) Opener { return open }
}

// Schemes returns the names of all schemes, sorted.
func (r *Registry) Schemes() []string {
	names := slices.AppendSeq([]string{}, maps.Keys(r.schemes))
	slices.Sort(names)
	return names
}

// Open is [registry.Registry.Open].
func (r *Registry) Open(ctx context.Context, rawURL string, options *Options) (objectstore.Store, io.Closer, error) {
	if options == nil {
		options = &Options{}
	}
	var stores registry.Registry
	for scheme, opener := range r.schemes {
		stores.Register(scheme, opener(options))
	}
	return stores.Open(ctx, rawURL, &registry.Options{Retry: options.Retry})
}
