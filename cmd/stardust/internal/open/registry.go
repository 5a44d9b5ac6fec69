package open

import (
	"context"
	"io"
	"net/url"
	"time"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
	"github.com/stardustdb/stardust/objectstore/storeurl"
	"github.com/stardustdb/stardust/objectstore/throttle"
)

// Registry returns the stores that commands take URLs of.
func Registry(files file.Options) *storeurl.Registry {
	return registry(files, objectstore.Bandwidth{}, 0)
}

func registry(files file.Options, bandwidth objectstore.Bandwidth, silence time.Duration) *storeurl.Registry {
	r := &storeurl.Registry{}
	r.Register("s3", s3.Opener(&s3.Options{Silence: silence, Bandwidth: bandwidth}))
	r.Register("gs", gcs.Opener(&gcs.Options{Silence: silence, Bandwidth: bandwidth}))
	r.Register("az", azure.Opener(&azure.Options{Silence: silence, Bandwidth: bandwidth}))
	r.Register("file", throttled(file.Opener(&files), bandwidth))
	r.Register("memory", memory.Opener(nil))
	return r
}

// throttled limits a driver that has no option for it: a directory may be on another machine.
func throttled(open storeurl.Opener, bandwidth objectstore.Bandwidth) storeurl.Opener {
	return func(ctx context.Context, u *url.URL, params *storeurl.Params) (objectstore.Store, io.Closer, string, error) {
		store, closer, prefix, err := open(ctx, u, params)
		if err == nil && bandwidth != (objectstore.Bandwidth{}) {
			store = throttle.New(store, &throttle.Options{Bandwidth: bandwidth})
		}
		return store, closer, prefix, err
	}
}
