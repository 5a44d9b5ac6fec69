package faults

import (
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestForgottenChunksLeaveTheCache(t *testing.T) {
	u := newUser(t, nil)
	u.put("f", noise.Bytes(1, 500_000))
	record, err := u.Tree().Resolve("f")
	u.must(nil, err)
	reader, err := u.Tree().Open(record.Digest)
	u.must(nil, err)
	u.must(reader.ReadAt(make([]byte, 10), 5))
	u.must(nil, reader.Close())
	before := access.Engine(u.DB).Payloads.Cached()
	u.put("f", nil)
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	if after := access.Engine(u.DB).Payloads.Cached(); before == 0 || after != 0 {
		t.Errorf("the caches had %d bytes, and have %d", before, after)
	}
}
