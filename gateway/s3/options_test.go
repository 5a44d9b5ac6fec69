package s3

import (
	"testing"
	"time"

	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestTheDeprecatedClockTellsTheTimeUnlessNowDoes(t *testing.T) {
	at := func(seconds int64) func() time.Time { return func() time.Time { return time.Unix(seconds, 0) } }
	for want, given := range map[int64]Options{1: {Clock: at(1)}, 2: {Clock: at(1), Now: at(2)}} {
		given.Bucket, given.Anonymous = "bucket", true
		o, err := given.normalize(memory.New(nil))
		if err != nil {
			t.Fatal(err)
		}
		if got := o.Now().Unix(); got != want {
			t.Errorf("the time is %d, want %d", got, want)
		}
	}
}
