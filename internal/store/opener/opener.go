// Package opener defines registry's Opener and Params. They lie here so that drivers can
// name them without depending on the decorators that a registry adds.
package opener

import (
	"context"
	"io"
	"net/url"

	"github.com/stardustdb/stardust/objectstore"
)

// An Opener opens the stores of one scheme; see registry.Opener.
type Opener func(ctx context.Context, u *url.URL, params *Params) (store objectstore.Store, closer io.Closer, prefix string, err error)
