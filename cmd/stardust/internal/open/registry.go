package open

import (
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
	"github.com/stardustdb/stardust/objectstore/storeurl"
)

// Registry returns the stores that commands take URLs of.
func Registry(files file.Options) *storeurl.Registry {
	r := &storeurl.Registry{}
	r.Register("s3", s3.Opener(nil))
	r.Register("gs", gcs.Opener(nil))
	r.Register("az", azure.Opener(nil))
	r.Register("file", file.Opener(&files))
	r.Register("memory", memory.Opener(nil))
	return r
}
