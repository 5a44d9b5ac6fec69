package sidecar

import (
	"time"

	"github.com/stardustdb/stardust/mirror"
)

// Status says how a sidecar is doing, for the status page.
type Status struct {
	// NamesHidden says that the client had no key, so names are empty, and errors have no details.
	NamesHidden bool `json:"namesHidden,omitempty"`

	Upstream string `json:"upstream"`
	Bucket   string `json:"bucket"`
	// State is "warming", "warm", "no database yet", "catching up" or "degraded".
	State string `json:"state"`
	// Error says why something is not local, or else why the latest call to the upstream failed.
	Error string `json:"error,omitempty"`
	// Notice is what the operator should know although nothing fails.
	Notice string `json:"notice,omitempty"`
	// LastImmutableOverwrite is the last key that was overwritten although it is declared immutable.
	LastImmutableOverwrite string `json:"lastImmutableOverwrite,omitempty"`

	mirror.Gauges
	Downloads []Download      `json:"downloads"`
	Counters  mirror.Counters `json:"counters"`

	// Database is set for a sidecar of one SlateDB. Databases is set instead with Options.Databases.
	Database  *DatabaseStatus  `json:"database,omitempty"`
	Databases []DatabaseStatus `json:"databases,omitzero"`
	LastScan  time.Time        `json:"lastScan,omitzero"`
}

// Download is one download in flight.
type Download struct {
	Path    string `json:"path"`
	Size    int64  `json:"size"` // -1 when not known yet
	Done    int64  `json:"done"`
	Retries int    `json:"retries"`
	Error   string `json:"error,omitempty"` // of the last retry
}

// DatabaseStatus is what the sidecar knows of a SlateDB.
type DatabaseStatus struct {
	Root        string `json:"root"`
	RootKnown   bool   `json:"rootKnown"`
	ManifestID  uint64 `json:"manifestId"`
	Checkpoints int    `json:"checkpoints"`
	Retained    int    `json:"retained"` // SSTs that must not be evicted
	// Idle says that the database is not polled, since no client has used it for a while.
	Idle bool `json:"idle,omitempty"`
	// Error says why the database's newest manifest is not mirrored. In Status.Databases, it also says why
	// one of the database's SSTs cannot be downloaded, or that they have no room.
	Error string `json:"error,omitempty"`
}

// Status returns how the sidecar is doing now, with all names.
func (s *Sidecar) Status() Status {
	stats, health := s.mirror.Handle().Stats(), s.health()
	status := Status{
		Upstream: s.options.Upstream.String(), Bucket: s.options.Bucket, State: string(health.state),
		Gauges: stats.Gauges, Counters: stats.Counters, LastScan: stats.LastScan.Finished,
		Downloads: make([]Download, 0, len(stats.Downloads)),
	}
	status.Error, status.Notice = errorText(health.err), health.notice
	status.LastImmutableOverwrite = string(stats.LastImmutableOverwrite)
	for _, d := range stats.Downloads {
		status.Downloads = append(status.Downloads, Download{d.Path.String(), d.Size, d.Done, d.Retries, errorText(d.Err)})
	}
	if s.database != nil {
		s.database.describe(&status)
	}
	return status
}

// errorText returns an error's message, which is empty for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
