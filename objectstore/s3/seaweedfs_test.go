package s3_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

// TestStoreConformsOnASecondServer runs the suite on a server that shares no code with the
// first, except where it deviates from S3. It takes a minute or two, mostly waiting.
func TestStoreConformsOnASecondServer(t *testing.T) {
	need.BeforeRelease(t)
	bucket := open(t, s3test.StartSeaweedFS(t), "bucket")
	const order = "it lists a directory's objects where the directory is, not in the order of their bytes"
	var tests atomic.Int64
	storetest.Run(t, func(*testing.T) objectstore.Store {
		// Buckets are expensive there: each has its own volumes.
		return prefix.New(bucket, objectstore.Path(fmt.Sprintf("test-%d", tests.Add(1))))
	}, storetest.Features{
		LooseDelete: true, MinPartSize: 5 << 20, ListKeys: 30, LooseKeyPaths: true, NoDotPaths: true, LooseUploads: true,
		Excused: map[string]string{
			"Get/the folder of an object is no object":                 "it answers a read of a folder",
			"Put/keeps attributes":                                     "it loses metadata without a value",
			"Put/keeps tags":                                           "it answers 500 for the tags of what is missing",
			"Path/odd ones are each their own object":                  order,
			"Path/with long segments are kept up to the store's limit": "the tests' prefix takes a part of the length",
			"List/is in the order of the bytes":                        order,
			"List/with a delimiter shows one level":                    order,
			"Copy/replaces attributes when asked":                      "it adds new metadata to the old",
			"MultipartStore/does not know uploads of another path":     "it does",
			"Race": "who loses a race waits for up to half a minute; bucketdb's test has one",
		},
	})
}
