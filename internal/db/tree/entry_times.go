package tree

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The problem: no table says when the entries of a directory last changed, and finding out reads all versions of its
// children. So that is done once for each directory, and the log then keeps the result up to date. Where the log cannot,
// as after a purge, the directory is read again.

const (
	// maxFollowedIDs is how far the log is followed at once, in entities and revisions.
	maxFollowedIDs = 4096
	// maxKnownDirectories bounds the memory of EntryTimes.
	maxKnownDirectories = 1 << 18
)

// EntryTime says when a child was last added to a directory, removed from it or renamed. It is zero if that is not known.
type EntryTime struct {
	Time time.Time
	// OutdatesStored is false if the directory's stored time was set with that change or after it.
	OutdatesStored bool
}

// EntryTimes finds the EntryTime of the directories of one database. The zero value is ready, and is safe for concurrent
// use.
type EntryTimes struct {
	// OwnBursts, if not empty, begins the ids of the bursts whose changes the caller times itself. Their commits do not
	// count where the log can be followed. Set it before the first call.
	OwnBursts string

	mu       sync.Mutex
	followed int64 // the last revision that is accounted for
	// epoch grows whenever the log could not be followed.
	epoch int64
	known map[int64]*knownEntries
	// runs caches the ids of runs, by revision.
	runs map[int64]string
}

// knownEntries is what EntryTimes knows of one directory.
type knownEntries struct {
	epoch    int64
	changed  int64 // the revision of the last change of entries
	counted  int64 // the last such revision that is not known to be of the caller's own bursts
	children int64
	// result holds for the change resultChanged and the directory's version resultVersion.
	result                       EntryTime
	resultChanged, resultVersion int64
}

// Of returns the EntryTime of a directory. read must give the latest state.
func (e *EntryTimes) Of(read Reader, directory int64) (found EntryTime, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	err = read(func(v *catalog.View) error {
		if err := e.follow(v); err != nil {
			return err
		}
		known, errKnown := e.entriesOf(v, directory)
		node, _, errNode := v.Node(directory)
		if err := cmp.Or(errKnown, errNode); err != nil || known.counted == 0 {
			return err
		}
		if known.resultChanged != known.counted || known.resultVersion != node.Revision {
			result, err := e.describe(v, &node, known.counted)
			if err != nil {
				return err
			}
			known.result, known.resultChanged, known.resultVersion = result, known.counted, node.Revision
		}
		found = known.result
		return nil
	})
	return found, err
}

// follow accounts for the commits since the last call.
func (e *EntryTimes) follow(v *catalog.View) error {
	latest, err := v.LastRevision()
	if err != nil {
		return err
	}
	if e.known == nil || len(e.known) >= maxKnownDirectories || latest < e.followed {
		e.known, e.runs, e.followed = make(map[int64]*knownEntries), make(map[int64]string), latest
	}
	if latest == e.followed {
		return nil
	}
	clear(e.runs)
	if latest-e.followed <= maxFollowedIDs {
		err = v.Transactions(e.followed+1, func(t *catalog.Transaction) bool { return e.followCommit(v, t) })
	}
	if e.followed != latest {
		e.followed = latest
		e.epoch++
	}
	return err
}

// followCommit accounts for a commit. It reports false if the facts do not tell all, or cannot be read.
func (e *EntryTimes) followCommit(v *catalog.View, t *catalog.Transaction) bool {
	for _, revision := range [...]int64{e.followed, t.ID - 1, t.ID} {
		kept, err := v.FirstKeptAtOrAfter(revision)
		if err != nil || kept != revision {
			return false
		}
	}
	isOwn := e.OwnBursts != "" && strings.HasPrefix(burstOf(t).ID, e.OwnBursts)
	count := func(at, entity, children int64) error {
		node, exists, err := v.At(at).Node(entity)
		known := e.known[node.Parent]
		if exists && known != nil {
			known.changed = t.ID
			known.children += children
			if !isOwn {
				known.counted = t.ID
			}
		}
		return err
	}
	isPurge := func(f catalog.Fact) bool { return f.Attribute == catalog.AttributePurge }
	isOfPath := func(f catalog.Fact) bool {
		return f.Attribute == catalog.AttributeParent || f.Attribute == catalog.AttributeName
	}
	for facts := range catalog.ByEntity(t.Facts) {
		var err error
		if slices.ContainsFunc(facts, isOfPath) {
			err = cmp.Or(count(e.followed, facts[0].Entity, -1), count(t.ID, facts[0].Entity, 1))
		}
		if err != nil || slices.ContainsFunc(facts, isPurge) {
			return false
		}
	}
	e.followed = t.ID
	return true
}

// entriesOf returns what is known of a directory, after reading it if necessary.
func (e *EntryTimes) entriesOf(v *catalog.View, directory int64) (*knownEntries, error) {
	known := e.known[directory]
	if known != nil && known.epoch == e.epoch {
		return known, nil
	}
	changed, children, err := v.LastEntryChange(directory)
	switch {
	case err != nil:
		return nil, err
	case known == nil:
		known = new(knownEntries)
		e.known[directory] = known
	case changed <= known.changed && children != known.children: // a child has gone without a trace
		changed = e.followed
	}
	if changed > known.changed {
		known.changed, known.counted = changed, changed
	}
	known.epoch, known.children = e.epoch, children
	return known, nil
}

// describe returns the EntryTime of a directory whose entries last changed at a revision.
func (e *EntryTimes) describe(v *catalog.View, directory *catalog.Node, changed int64) (EntryTime, error) {
	shown, errShown := v.FirstKeptAtOrAfter(changed)
	at, isLogged, err := v.CommitTime(changed)
	if err == nil && !isLogged {
		at, _, err = v.CommitTime(shown)
	}
	if err := cmp.Or(errShown, err); err != nil || directory.Entity == catalog.Root {
		return EntryTime{at, true}, err
	}
	stored, err := StoredFile(v, directory.Entity)
	if err != nil || stored.MTime.IsZero() {
		return EntryTime{at, true}, err
	}
	isCovered, err := e.isTimeSetSince(v, directory.Entity, stored.MTime, shown)
	return EntryTime{at, !isCovered}, err
}

// isTimeSetSince reports whether a directory got its stored time at or after a kept revision, or in the same run. An
// import or a copy commits a directory before the files in it.
func (e *EntryTimes) isTimeSetSince(v *catalog.View, directory int64, stored time.Time, revision int64) (bool, error) {
	before, errBefore := v.LastKeptBefore(revision)
	run, errRun := e.runAt(v, revision)
	if err := cmp.Or(errBefore, errRun); err != nil {
		return false, err
	}
	for at := catalog.LatestRevision; ; { // back through the directory's versions
		version, exists, err := v.At(at).Node(directory)
		if err != nil || !exists {
			return true, err
		}
		file, err := StoredFile(v.At(at), directory)
		if err != nil || !file.MTime.Equal(stored) {
			return true, err
		}
		if version.Revision <= before {
			runOfVersion, err := e.runAt(v, version.Revision)
			return run != "" && run == runOfVersion, err
		}
		at, err = v.LastKeptBefore(version.Revision)
		if err != nil {
			return false, err
		}
	}
}

// runAt returns the id of the run that a commit belongs to, or "".
func (e *EntryTimes) runAt(v *catalog.View, revision int64) (string, error) {
	id, isKnown := e.runs[revision]
	if isKnown {
		return id, nil
	}
	rows, err := currentRuns(v.At(revision), func(a *catalog.AttributeRow) bool { return a.Revision == revision })
	if len(rows) > 0 {
		id = rows[0].ID
	}
	e.runs[revision] = id
	return id, err
}
