package s3

import (
	"context"
	"fmt"
	"io"
	"net/url"

	"github.com/stardustdb/stardust/internal/store/opener"
	"github.com/stardustdb/stardust/objectstore"
)

// Opener returns the registry.Opener of URLs such as s3://bucket/prefix. Their
// parameters endpoint, region, path-style, profile, anonymous and requester-pays take
// precedence over the options, which may be nil.
func Opener(options *Options) opener.Opener {
	if options == nil {
		options = &Options{}
	}
	return func(ctx context.Context, u *url.URL, params *opener.Params) (objectstore.Store, io.Closer, string, error) {
		o := *options
		params.String("endpoint", &o.Endpoint)
		params.String("region", &o.Region)
		params.Bool("path-style", &o.PathStyle)
		params.String("profile", &o.Profile)
		params.Bool("anonymous", &o.Anonymous)
		params.Bool("requester-pays", &o.RequesterPays)
		if u.Host == "" || u.Opaque != "" {
			return nil, nil, "", fmt.Errorf("%w: no bucket: write s3://bucket/prefix", objectstore.ErrInvalidOption)
		}
		o.Bucket = u.Host
		store, err := New(ctx, o)
		if err != nil {
			return nil, nil, "", err
		}
		return store, nil, u.Path, nil
	}
}
