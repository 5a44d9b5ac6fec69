package slatedb

import (
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// A PolicyBuilder collects the options of a [Policy]. Its methods set one each and return
// the PolicyBuilder. It is not safe for concurrent use.
//
// Deprecated: Use [NewPolicy] and [PolicyOptions].
type PolicyBuilder struct{ options PolicyOptions }

// NewPolicyBuilder begins a policy that mirrors every segment.
//
// Deprecated: Use [NewPolicy].
func NewPolicyBuilder() *PolicyBuilder { return new(PolicyBuilder) }

// Build returns a new policy.
//
// Deprecated: Use [NewPolicy].
func (b *PolicyBuilder) Build() *Policy { return NewPolicy(&b.options) }

// WithSegmentPredicate sets which segments are mirrored.
//
// Deprecated: Use [PolicyOptions].SegmentPredicate.
func (b *PolicyBuilder) WithSegmentPredicate(selects func(m *Manifest, segment []byte) bool) *PolicyBuilder {
	b.options.SegmentPredicate = selects
	return b
}

// WithCompactionsPollInterval sets how often .compactions is read; zero or less turns
// the poll off.
//
// Deprecated: Use [PolicyOptions].CompactionsPollInterval.
func (b *PolicyBuilder) WithCompactionsPollInterval(d time.Duration) *PolicyBuilder {
	b.options.CompactionsPollInterval, b.options.WithoutCompactionsPoll = d, d <= 0
	return b
}

// WithoutCompactionsPoll turns the poll of .compactions off.
//
// Deprecated: Use [PolicyOptions].WithoutCompactionsPoll.
func (b *PolicyBuilder) WithoutCompactionsPoll() *PolicyBuilder {
	b.options.WithoutCompactionsPoll = true
	return b
}

// WithClock sets the clock of the poll and of checkpoints.
//
// Deprecated: Use [PolicyOptions].Clock.
func (b *PolicyBuilder) WithClock(clock mirror.Clock) *PolicyBuilder {
	b.options.Clock = clock
	return b
}

// WithLogger sets the logger.
//
// Deprecated: Use [PolicyOptions].Logger.
func (b *PolicyBuilder) WithLogger(logger *slog.Logger) *PolicyBuilder {
	b.options.Logger = logger
	return b
}

// WithRoot sets the root of the database.
//
// Deprecated: Use [PolicyOptions].Root.
func (b *PolicyBuilder) WithRoot(root objectstore.Path) *PolicyBuilder {
	b.options.Root = &root
	return b
}

// WithPathTags derives the tags of calls that have none from their paths.
//
// Deprecated: Use [PolicyOptions].PathTags.
func (b *PolicyBuilder) WithPathTags() *PolicyBuilder {
	b.options.PathTags = true
	return b
}
