package server_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestWritesAndConditionsSeeWhatAnotherMachineWrote(t *testing.T) {
	store := memory.New(nil)
	machine := func() *world {
		db, err := bucketdb.Open(t.Context(), store, filepath.Join(t.TempDir(), "db"), &bucketdb.LiveOptions{
			Every: time.Hour, Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
		})
		kit.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return &world{t: t, db: db.DB}
	}
	here, there := machine(), machine()
	endpoint, err := dbstore.NewHandler(here.db, s3.Options{Anonymous: true})
	kit.Must(t, err)
	defer endpoint.Close(t.Context())
	here.base = kit.Serve(t, server.NewSite(here.db, &server.Options{S3: endpoint}))
	const sdk = "Amz-Sdk-Invocation-Id"
	for i, c := range []struct {
		status       int
		method, path string
		header       []string
	}{
		{404, "GET", "/v1/files/%s/f", nil}, // a plain read does not ask the bucket
		{200, "GET", "/v1/files/%s/f", []string{"If-Match", "*"}},
		{200, "PUT", "/v1/files/%s/f", []string{"If-Match", "*"}},
		{204, "DELETE", "/v1/files/%s/f", nil},
		{201, "PUT", "/dav/%s/beside", nil},
		{201, "MOVE", "/dav/%s/f", []string{"Destination", "/dav/moved"}},
		{200, "PUT", "/%s/f", []string{sdk, "1", "If-Match", "*"}},
		{200, "HEAD", "/%s/f", []string{sdk, "1", "If-Match", "*"}},
	} {
		directory := fmt.Sprint("new", i)
		there.put(directory+"/f", "content")
		here.want(c.status, c.method, fmt.Sprintf(c.path, directory), "", c.header...)
	}
}
