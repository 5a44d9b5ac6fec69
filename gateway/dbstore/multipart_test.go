package dbstore_test

import (
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

func TestPartsExpireOnceTheirUploadHasEnded(t *testing.T) {
	ctx, db := t.Context(), openDB(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	leaves := func(payloads int64) {
		t.Helper()
		must((*core.DB)(db).Expire(ctx, nil))
		if info, err := db.Info(); err != nil || info.Payloads != payloads {
			t.Fatalf("%d payloads are left, not %d; %v", info.Payloads, payloads, err)
		}
	}
	makeBucket(t, db, "bucket")
	must(db.SetRetention(ctx, &stardust.ForgetOptions{KeepLast: 1}))
	s := dbstore.New(db, "bucket", nil)
	begin := func(texts ...string) (id string, parts []objectstore.Part) {
		id, err := s.CreateMultipart(ctx, "a", nil)
		must(err)
		for i, text := range texts {
			part, err := s.UploadPart(ctx, "a", id, i+1, objectstore.Bytes([]byte(text)))
			must(err)
			parts = append(parts, part)
		}
		return id, parts
	}
	completed, parts := begin("shared", "second")
	aborted, _ := begin("shared", "third")
	leaves(3)
	must(s.AbortMultipart(ctx, "a", aborted))
	leaves(2)
	_, err := s.CompleteMultipart(ctx, "a", completed, parts, nil)
	must(err)
	leaves(1)
}
