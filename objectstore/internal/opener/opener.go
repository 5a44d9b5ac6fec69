// Package opener defines storeurl's Opener and Params. They lie here so that drivers can
// name them while storeurl imports drivers.
package opener

import (
	"context"
	"io"
	"net/url"

	"github.com/stardustdb/stardust/objectstore"
)

// An Opener opens the stores of one scheme; see storeurl.Opener.
type Opener func(ctx context.Context, u *url.URL, params *Params) (store objectstore.Store, closer io.Closer, prefix string, err error)
