package stardust

import (
	"context"
	"time"

	"github.com/stardustdb/stardust/internal/engine"
	"github.com/stardustdb/stardust/internal/retain"
)

// Series is the runs of one job: the imports with the same host and destination, or the puts of
// one host to one path, from the second on and while that path exists. What retention keeps of a
// series depends on that series alone.
type Series struct {
	// Host is empty if none of its runs recorded one.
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
}

// Series returns the jobs whose runs the history has, by destination and host, with what the
// stored policies keep of them. The zone says when a day begins; nil means UTC. It changes
// nothing, and returns the errors of [DB.Retention].
func (db *DB) Series(ctx context.Context, zone *time.Location) (list []Series, err error) {
	err = db.run(ctx, "series", func(ctx context.Context) error {
		choice, err := db.engine.Choose(ctx, engine.ForgetOptions{Stored: true, Zone: zone})
		if err == nil {
			list = newSeries(choice.Series)
		}
		return err
	})
	return list, err
}

func newSeries(all []retain.Series) (list []Series) {
	for _, s := range all {
		list = append(list, Series{
			Host: s.Host, Destination: s.Destination, File: s.Put, Rule: s.Policy.String(),
			Runs: s.Runs, Kept: s.Kept, Newest: s.Newest, NewestTime: s.NewestTime,
		})
	}
	return list
}
