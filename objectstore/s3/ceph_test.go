package s3_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
)

func TestStoreConformsOnCeph(t *testing.T) {
	need.BeforeRelease(t)
	server := s3test.StartCeph(t)
	const conditions = "it ignores the conditions of a multipart upload"
	var tests atomic.Int64
	storetest.Run(t, func(t *testing.T) objectstore.Store {
		return open(t, server, fmt.Sprintf("test-%d", tests.Add(1)))
	}, storetest.Features{
		LooseDelete: true, MinPartSize: 5 << 20, ListKeys: 30, NoDotPaths: true,
		Excused: map[string]string{
			"Multipart/joins parts of any order by number":           "its answer to the last request has no ETag",
			"Multipart/holds Create when it completes":               conditions,
			"Multipart/holds Update when it completes":               conditions,
			"MultipartStore/conditions are those given to complete":  conditions,
			"Race/of create-only multipart completes has one winner": conditions,
			"MultipartStore/refuses parts that are not as uploaded":  "it also refuses a list that leaves a part out",
			"MultipartStore/does not know uploads of another path":   "it answers 500",
		},
	})
}
