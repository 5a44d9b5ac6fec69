package slatedb

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stardustdb/stardust/mirror"
)

func TestAPolicyBuilderSetsTheOptions(t *testing.T) {
	logger, clock := slog.New(slog.DiscardHandler), new(mirror.SystemClock)
	o := NewPolicyBuilder().WithSegmentPredicate(func(*Manifest, []byte) bool { return false }).
		WithoutCompactionsPoll().WithCompactionsPollInterval(time.Hour).
		WithClock(clock).WithLogger(logger).WithRoot("db").WithPathTags().Build().options
	if o.SegmentPredicate == nil || o.WithoutCompactionsPoll || o.CompactionsPollInterval != time.Hour ||
		o.Clock != clock || o.Logger != logger || *o.Root != "db" || !o.PathTags {
		t.Errorf("options %+v", o)
	}
	for b, off := range map[*PolicyBuilder]bool{
		NewPolicyBuilder():                                false,
		NewPolicyBuilder().WithoutCompactionsPoll():       true,
		NewPolicyBuilder().WithCompactionsPollInterval(0): true,
	} {
		if o := b.Build().options; o.WithoutCompactionsPoll != off {
			t.Errorf("options %+v, want WithoutCompactionsPoll %v", o, off)
		}
	}
}
