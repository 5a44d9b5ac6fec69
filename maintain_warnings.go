package stardust

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// seriesWarning is what a maintenance knows of the series that keep more than their owner may expect.
type seriesWarning struct {
	next time.Time // of the next search
	ids  []string  // those of the last warning
}

// warnOfSeries tells of the series that keep deleted files, or pile up. The search for such files
// may cost more than a pass, so it takes its own rests.
func (m *maintenance) warnOfSeries(ctx context.Context, choice *engine.Choice) {
	last, began := &m.series, m.db.options.Now()
	if began.Before(last.next) {
		return
	}
	deleted, err := m.db.engine().FindDeleted(ctx, choice)
	if err != nil { // another forget may have come in between
		return
	}
	idle := make(map[int64]bool)
	for _, s := range choice.Series {
		if s.Idle {
			idle[s.Newest] = true
		}
	}
	var ids []string
	for i, s := range choice.Series {
		pilesUp := s.Idle && len(idle) >= retain.IdlePile
		if pilesUp || deleted[i] != "" {
			ids = append(ids, s.ID)
		}
	}
	rest := min(maintainRest*m.db.options.Now().Sub(began), maintainWarning)
	if ids != nil && !slices.Equal(ids, last.ids) {
		deleted = slices.DeleteFunc(deleted, func(path string) bool { return path == "" })
		m.log.Warn("the retention policy keeps the last run of each series, with files that were deleted or replaced since; "+
			"end the series of jobs that have stopped (forget --end-series), and name the series of a job whose host or destination changes",
			"count", len(ids), "series", firstFew(ids), "deleted", firstFew(deleted))
		rest = maintainWarning
	}
	*last = seriesWarning{began.Add(rest), ids}
}

// warnOfLostPuts tells of deleted files that their owner may believe a series to keep.
func (m *maintenance) warnOfLostPuts(paths []string) {
	if len(paths) > 0 {
		m.log.Warn("files that were deleted after a single put went for good; one put is no series, so name its series to keep it",
			"count", len(paths), "files", firstFew(paths))
	}
}

func firstFew(all []string) string { return strings.Join(all[:min(len(all), 3)], ", ") }
