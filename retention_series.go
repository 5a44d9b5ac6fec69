package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// Series is the runs of one job: those with one [RunOptions.Series], the imports with the same host
// and destination, or two or more puts to one path. Only its own newer runs push a run out of it,
// until [DB.EndSeries] ends it.
type Series struct {
	// Host is empty if its runs have none in common. Of a named series, Host and Destination are
	// those of the newest run.
	Host        string `json:"host,omitempty"`
	Destination string `json:"destination"`
	// File says that the job puts to a file, and does not import into a directory.
	File bool `json:"file,omitempty"`
	// Rule is the policy that holds for it, as [ForgetOptions.Rule] writes it.
	Rule string `json:"rule"`
	// Runs counts its readable runs, and Kept those of them that stay.
	Runs int `json:"runs"`
	Kept int `json:"kept"`
	// Newest is the revision of the run with the latest time.
	Newest     int64     `json:"newest"`
	NewestTime time.Time `json:"newestTime"`
	// ID is what EndSeries takes: the Name if there is one, else HOST:DESTINATION or the destination.
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
	// Idle says that the job may have stopped: the rules keep its newest run only for a series, and
	// that run is its only one or over 35 days old.
	Idle bool `json:"idle,omitempty"`
	// Deleted is the path of one deleted file that the newest run has, if the rules keep that run only
	// for a series. The file is in its destination, or nothing else keeps it. Only a [ForgetReport] has it.
	Deleted string `json:"deleted,omitempty"`
}

// Series returns the jobs whose runs the history has, by name, destination and host, with what the
// stored policies keep of them. The zone says when a day begins; nil means UTC. It changes
// nothing, and returns the errors of [DB.Retention].
func (db *DB) Series(ctx context.Context, zone *time.Location) (list []Series, err error) {
	err = db.run(ctx, "series", func(ctx context.Context) error {
		choice, err := db.engine().Choose(ctx, engine.ForgetOptions{Stored: true, Zone: zone})
		if err == nil {
			list = newSeries(choice.Series)
		}
		return err
	})
	return list, err
}

// EndSeries is [DB.Forget] that first ends the series with these ids. A destination alone stands for
// the series of all hosts. Their runs count only among all runs from then on, and a later run begins a
// new series. Without a Keep option every revision stays.
//
// It changes nothing, and returns StatusNotFound with a list of the series, if an id is unknown or
// empty, or if there is none. Its other errors are those of Forget.
func (db *DB) EndSeries(ctx context.Context, ids []string, options *ForgetOptions) (*ForgetReport, error) {
	if len(ids) == 0 {
		ids = []string{""}
	}
	report, err := db.forget(ctx, "end_series", orZero(options), engine.ForgetOptions{EndSeries: ids})
	if err != nil {
		return nil, err
	}
	return newForgetReport(report), nil
}

func newSeries(all []retain.Series) (list []Series) {
	for _, s := range all {
		list = append(list, Series{
			ID: s.ID, Name: s.Name, Idle: s.Idle,
			Host: s.Host, Destination: s.Destination(), File: s.Put, Rule: s.Policy.String(),
			Runs: s.Runs, Kept: len(s.Kept), Newest: s.Newest, NewestTime: s.NewestTime,
		})
	}
	return list
}
