package retain

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Series describes the runs of one job.
type Series struct {
	// Host is empty if none of the runs recorded one.
	Host string
	// Destination is the path that the job imports into, or puts to.
	Destination string
	// Put says that the destination is a file.
	Put    bool
	Policy Policy
	// Runs counts its readable runs, and Kept those of them that stay.
	Runs, Kept int
	// Newest is the revision of the run with the latest time, and NewestTime that time.
	Newest     int64
	NewestTime time.Time
}

// seriesKey tells series apart.
type seriesKey struct {
	destination, host string
	put               bool
}

func (k seriesKey) compare(other seriesKey) int {
	order := cmp.Or(strings.Compare(k.destination, other.destination), strings.Compare(k.host, other.host))
	switch {
	case order != 0 || k.put == other.put:
		return order
	case k.put:
		return 1
	}
	return -1
}

// findSeries returns the runs of each series, in the order of their commits.
func (d *decider) findSeries() map[seriesKey][]entry {
	series := make(map[seriesKey][]entry)
	for i, commit := range d.Commits {
		if commit.Run == nil || !d.endsRun[i] {
			continue
		}
		for _, path := range commit.Run.Destinations {
			key := seriesKey{destination: path, host: commit.Run.Host}
			series[key] = append(series[key], d.entry(i))
		}
		for _, path := range commit.Run.Files {
			key := seriesKey{destination: path, host: commit.Run.Host, put: true}
			series[key] = append(series[key], d.entry(i))
		}
	}
	shareHostless(series)
	for key, runs := range series {
		if !key.put {
			continue
		}
		file, exists := d.Files[key.destination]
		series[key] = d.withEarlier(runs, file)
		if !exists || len(series[key]) < 2 {
			delete(series, key)
		}
	}
	return series
}

// shareHostless adds the runs that recorded no host to every host's series of their destination.
// They stay a series of their own only if there is no other.
func shareHostless(series map[seriesKey][]entry) {
	var shared []seriesKey
	for key, runs := range series {
		hostless := seriesKey{destination: key.destination, put: key.put}
		if key == hostless || series[hostless] == nil {
			continue
		}
		runs = slices.Concat(runs, series[hostless])
		slices.SortFunc(runs, func(a, b entry) int { return cmp.Compare(a.index, b.index) })
		series[key] = runs
		shared = append(shared, hostless)
	}
	for _, key := range shared {
		delete(series, key)
	}
}

// withEarlier puts the file's earlier version before its runs. A first put makes no series, so
// its run may be forgotten by the time of the second. Its content must count all the same.
func (d *decider) withEarlier(runs []entry, file File) []entry {
	if file.Earlier == 0 {
		return runs
	}
	return slices.Concat([]entry{{d.find(file.Earlier), file.EarlierTime}}, runs)
}

// keepSeries applies to each series its policy.
func (d *decider) keepSeries(series map[seriesKey][]entry) {
	for _, key := range slices.SortedFunc(maps.Keys(series), seriesKey.compare) {
		runs := series[key]
		policy := d.Rules.For(key.destination)
		d.count(policy, runs)
		d.keepCurrent(runs, policy.Window(d.Unattended))
		if !key.put {
			d.keepRecent(runs, policy.Within)
		}
		if policy.Empty() {
			d.keepAll(runs)
		}
	}
}

// describe returns the series with what stays of them, in the order of destinations and hosts.
func (d *decider) describe(series map[seriesKey][]entry) (list []Series) {
	for _, key := range slices.SortedFunc(maps.Keys(series), seriesKey.compare) {
		runs := byTime(series[key])
		newest := runs[len(runs)-1]
		one := Series{
			Host: key.host, Destination: key.destination, Put: key.put, Policy: d.Rules.For(key.destination),
			Runs: len(runs), Newest: d.Commits[newest.index].ID, NewestTime: newest.time,
		}
		for _, run := range runs {
			if d.stays(run.index) {
				one.Kept++
			}
		}
		list = append(list, one)
	}
	return list
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
