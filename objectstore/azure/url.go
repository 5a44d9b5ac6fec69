package azure

import (
	"context"
	"fmt"
	"io"
	"net/url"

	"github.com/stardustdb/stardust/internal/store/opener"
	"github.com/stardustdb/stardust/objectstore"
)

// Opener returns the registry.Opener of URLs such as az://container/prefix. Their
// parameters account, endpoint, entra and anonymous take precedence over the options,
// which may be nil.
func Opener(options *Options) opener.Opener {
	if options == nil {
		options = &Options{}
	}
	return func(_ context.Context, u *url.URL, params *opener.Params) (objectstore.Store, io.Closer, string, error) {
		o := *options
		params.String("account", &o.Account)
		params.String("endpoint", &o.Endpoint)
		params.Bool("entra", &o.Entra)
		params.Bool("anonymous", &o.Anonymous)
		if u.Host == "" || u.Opaque != "" {
			return nil, nil, "", fmt.Errorf("%w: no container: write az://container/prefix", objectstore.ErrInvalidOption)
		}
		o.Container = u.Host
		store, err := New(o)
		if err != nil {
			return nil, nil, "", err
		}
		return store, nil, u.Path, nil
	}
}
