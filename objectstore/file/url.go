package file

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/store/opener"
	"github.com/stardustdb/stardust/objectstore"
)

// Opener returns the registry.Opener of URLs such as file:///directory or
// file:relative/directory. Their parameters create and sync take precedence over the
// options, which may be nil.
func Opener(options *Options) opener.Opener {
	if options == nil {
		options = &Options{}
	}
	return func(_ context.Context, u *url.URL, params *opener.Params) (objectstore.Store, io.Closer, string, error) {
		o := *options
		create, sync := !o.MustExist, !o.NoSync
		params.Bool("create", &create)
		params.Bool("sync", &sync)
		o.MustExist, o.NoSync = !create, !sync
		dir := fileurl.Path(u)
		if u.Opaque != "" {
			var err error
			if dir, err = url.PathUnescape(u.Opaque); err != nil {
				return nil, nil, "", fmt.Errorf("%w: %w", objectstore.ErrInvalidOption, err)
			}
		}
		switch {
		case !fileurl.IsLocal(u):
			return nil, nil, "", fmt.Errorf("%w: host %q: write file:///%s%s for a directory, or file:%s%s for one that is relative",
				objectstore.ErrInvalidOption, u.Host, u.Host, u.Path, u.Host, u.Path)
		case dir == "":
			return nil, nil, "", fmt.Errorf("%w: no directory: write file:///directory", objectstore.ErrInvalidOption)
		}
		// A directory must not appear because of a parameter that is refused.
		if err := params.Err(); err != nil {
			return nil, nil, "", err
		}
		store, err := Open(filepath.FromSlash(dir), &o)
		if err != nil {
			return nil, nil, "", err
		}
		return store, store, "", nil
	}
}
