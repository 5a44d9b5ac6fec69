package s3_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func TestStoreConformsOnMinIO(t *testing.T) {
	need.Long(t)
	server := s3test.StartMinIO(t)
	// After a refusal it may close the connection unannounced, and the suite repeats nothing.
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
	const missing = "it ignores If-Match when the object is missing"
	var buckets atomic.Int64
	storetest.Run(t, func(t *testing.T) objectstore.Store {
		bucket := server.Bucket(t, fmt.Sprintf("bucket-%d", buckets.Add(1)))
		store, err := s3.New(t.Context(), s3.Options{
			Bucket: bucket, Endpoint: server.Endpoint, AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey, HTTPClient: client,
		})
		if err != nil {
			t.Fatal(err)
		}
		return store
	}, storetest.Features{
		LooseDelete: true, MinPartSize: 5 << 20, ListKeys: 30, MaxSegment: 255, LooseKeyPaths: true, NoDotPaths: true, LooseUploads: true,
		Excused: map[string]string{
			"Get/holds its conditions":                 "it lets If-Modified-Since overrule If-None-Match",
			"Put/does not update what is missing":      missing,
			"Multipart/holds Update when it completes": missing,
			"Path/never lead out of the store":         "it refuses to list the prefix ..",
			"MultipartStore/lists uploads and parts":   "it lists the uploads of one name only, not of a prefix",
		},
	})
}
