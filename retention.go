package stardust

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ForgetOptions select the revisions that [DB.Forget] keeps; docs/retention.md has the rules.
// They count finished runs (see [DB.Run]) and commits that stand alone, in the order of their
// times: all together, and again each [Series] by itself. Of a run they keep the last revision.
// Each count keeps that many, or all if it is negative, and the oldest while it has room.
// Revisions that only set or removed a tag are not counted.
//
// A policy that is stored for a path holds there in place of these rules.
type ForgetOptions struct {
	KeepLast int // the newest revisions
	// These keep the newest revision in each of the most recent hours, days, weeks
	// (starting on Monday), months and years that have a revision.
	KeepHourly, KeepDaily, KeepWeekly, KeepMonthly, KeepYearly int
	// KeepWithin keeps every state that was current at some moment of this much time before
	// now. It also keeps the runs that are at most this much older than the latest one. A gap
	// of more than 300 days, which a wrong clock may have made, does not count.
	KeepWithin time.Duration
	// In, if not empty, limits the rules to the runs that import or put to this path, or beneath
	// it. All other revisions stay.
	In string
	// Stored applies the stored policies if no Keep option is set.
	Stored bool
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Unnamed also frees the payloads that no file ever named. Set it only if
	// no program finds payloads by digest alone. An upload that has finished but has
	// no name yet is freed, too: naming it then fails with CodeUnpublished. Without
	// any of the rules above, every revision is kept.
	Unnamed bool
	// Revision, if not zero, is forgotten whatever the rules say, with the other commits of
	// its run. It must be neither tagged nor the latest. Without rules, all others stay.
	Revision int64
	// Grace also keeps each revision until another has followed it for this long, so that
	// reads under way in a running program can finish. It is no rule by itself.
	Grace time.Duration
	// Detach also makes the file forget its origin and the places that it was pushed to, so
	// that nothing stays for their sake. A file with a part of the content keeps its origin.
	// Without any of the rules above, every revision is kept.
	Detach bool
	// DetachFrom, if not empty, is Detach for only the [Place] with this name. An unknown one is
	// StatusNotFound.
	DetachFrom string
	// DryRun only reports what would be forgotten. It works on a read-only database,
	// too.
	DryRun bool
}

func (o *ForgetOptions) policy() retain.Policy {
	return retain.Policy{
		Last: o.KeepLast, Hourly: o.KeepHourly, Daily: o.KeepDaily, Weekly: o.KeepWeekly,
		Monthly: o.KeepMonthly, Yearly: o.KeepYearly, Within: o.KeepWithin,
	}
}

// Rule lists the Keep options for people, as in "daily 7, within 36h".
func (o *ForgetOptions) Rule() string { return o.policy().String() }

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Revisions lists all revisions that were readable before the call, oldest first.
	Revisions []RetainedRevision
	// Kept and Forgotten count the revisions kept and forgotten.
	Kept, Forgotten int64
	// Series lists each job, with the rule that was applied to it.
	Series []Series
	// Overridden has the reasons, such as a reader or a share link, that would have kept
	// [ForgetOptions.Revision].
	Overridden []string
	// LostPuts has the paths of deleted files that go, and that a run had put only once. One put is no [Series].
	LostPuts []string

	Versions     int64 // file and directory versions removed
	Payloads     int64 // that go
	PayloadBytes int64
	// Chunks and ChunkBytes count the chunks freed; LeftChunks and LeftBytes count
	// those still stored.
	Chunks, ChunkBytes    int64
	LeftChunks, LeftBytes int64
	// ContentBytes is the size of the freed chunks before compression, also of those that only a bucket has.
	ContentBytes int64
}

// RetainedRevision is a revision, and why it stays.
type RetainedRevision struct {
	ID   int64
	Time time.Time
	// Reasons are the rules that keep it: last, hourly, daily, weekly, monthly, yearly,
	// within, oldest, recent, latest, tag and a name, being read, shared with a replica, the reason
	// of [DB.KeepNeeded], unchanged if it has the tree of the kept revision before it, or all if no
	// rule applies. It is empty if the revision is forgotten.
	Reasons []string
}

// Forget permanently drops the revisions that the options do not keep. It removes the
// file and directory versions that no kept revision shows, the payloads that only those
// versions referenced, and their unshared chunks. Payloads that no file ever referenced
// are kept unless Unnamed is set, or a released [Scratch] held them. The latest state and
// its revisions do not change, nor does the content of any kept revision.
//
// Whatever the options say, it keeps the latest revision, tagged ones, those that a reader
// in any process is using (see [Snapshot.Pin]), those of [DB.KeepNeeded], and the last one
// that the file shared with each of its replicas.
//
// Reading a forgotten revision returns StatusNotFound and CodeForgotten.
// [DB.Transactions] yields what is left of the log: the kept transactions, and those
// facts of the others that led to surviving versions.
// Readers that have a payload open, in any process, can keep reading. The space is used again when the
// database is opened next, or after Compact. Replicas forget the same with their next pull.
//
// The file's holder checks all tables before its first forget, and again after a day. A forget
// takes short commits, the oldest revisions first. Other writes go on. What they tag, pin or use
// meanwhile stays. After an error or a crash the history is valid, but only a part may be forgotten:
// call it again. With Revision, Detach, DetachFrom or an upstream it is one commit, for which other
// writes wait. So is [DB.EndSeries].
// It takes memory for each version and chunk it removes.
//
// It returns StatusInvalidArgument when the options keep nothing;
// StatusEvaluationFailed when the tables are damaged (nothing is changed
// in that case); StatusConflict while the database holds writes; StatusUnavailable on a
// read-only database; StatusCanceled and StatusClosed.
func (db *DB) Forget(ctx context.Context, options *ForgetOptions) (*ForgetReport, error) {
	report, err := db.forget(ctx, "forget", orZero(options), engine.ForgetOptions{})
	if err != nil {
		return nil, err
	}
	return newForgetReport(report), nil
}

// forget adds a caller's options to the engine's, and runs it.
func (db *DB) forget(ctx context.Context, op string, o ForgetOptions, with engine.ForgetOptions) (report *engine.ForgetReport, err error) {
	with.Policy, with.Stored, with.Zone = o.policy(), o.Stored, o.Zone
	with.Unnamed, with.Grace, with.Detach, with.DryRun = o.Unnamed, o.Grace, o.Detach, o.DryRun
	with.DetachFrom = o.DetachFrom
	if o.Revision != 0 {
		with.Revisions = []int64{o.Revision}
	}
	selects := !with.Policy.Empty() || o.Stored || o.Unnamed || o.Revision != 0 || with.Purge != nil || with.Versions != nil
	selects = selects || o.Detach || o.DetachFrom != "" || with.EndSeries != nil
	if !selects || o.KeepWithin < 0 {
		return nil, withOp(op, errKeepsNothing())
	}
	if with.In, err = o.in(); err != nil {
		return nil, withOp(op, err)
	}
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		if !o.DryRun {
			err = db.writable()
		}
		if err == nil {
			report, err = db.engine().Forget(ctx, with)
		}
		return err
	})
	return report, err
}

// in returns In in the form that runs record, or nothing.
func (o *ForgetOptions) in() (string, error) {
	if o.In == "" {
		return "", nil
	}
	return runPath("In", o.In)
}

func errKeepsNothing() error {
	return invalid("the options keep nothing; set KeepLast to 1 to keep only the latest revision")
}

func newForgetReport(from *engine.ForgetReport) *ForgetReport {
	gone := from.Freed
	r := &ForgetReport{
		Versions: gone.Versions, Payloads: gone.Payloads, PayloadBytes: gone.PayloadBytes,
		Chunks: gone.Chunks, ChunkBytes: gone.ChunkBytes, ContentBytes: gone.ContentBytes,
		LeftChunks: from.LeftChunks, LeftBytes: from.LeftBytes, Series: newSeries(from.Series), Overridden: from.Overridden,
		LostPuts: from.LostPuts,
	}
	for i, path := range from.Deleted {
		r.Series[i].Deleted = path
	}
	for i, commit := range from.Commits {
		r.Revisions = append(r.Revisions, RetainedRevision{commit.ID, commit.Time, from.Reasons[i]})
		if from.Reasons[i] != nil {
			r.Kept++
		} else {
			r.Forgotten++
		}
	}
	return r
}

// UnattendedWindow is the KeepWithin of a stored policy that has none, when [DB.Expire] or
// [DB.Maintain] applies it. So the work of today can always be undone.
const UnattendedWindow = retain.UnattendedWindow

// SetRetention stores a retention policy in the history, as a tag is, so that clones and
// backups have it. It stores the Keep options and Unnamed. With In, the policy overrides the
// general one at and beneath that path. The policies of other paths stay. Nil removes all
// policies. It forgets nothing, and makes no commit if nothing changes.
//
// It returns StatusInvalidArgument for options without a rule, or with both In and Unnamed; the
// errors of [DB.Retention], unless the options are nil; and those of a commit.
func (db *DB) SetRetention(ctx context.Context, options *ForgetOptions) error {
	const op = "set_retention"
	if options == nil {
		return withOp(op, db.storeRules(ctx, func(*catalog.View) (retain.Rules, error) { return retain.Rules{}, nil }))
	}
	policy := options.policy()
	in, err := options.in()
	switch {
	case err != nil:
		return withOp(op, err)
	case policy.Empty() || options.KeepWithin < 0:
		return withOp(op, errKeepsNothing())
	case in != "" && options.Unnamed:
		return withOp(op, invalid("content without a name has no path, so only the general policy can free it"))
	}
	return withOp(op, db.storeRules(ctx, func(v *catalog.View) (retain.Rules, error) {
		rules, err := tree.StoredRules(v)
		if in == "" {
			return retain.Rules{Policy: policy, Unnamed: options.Unnamed, In: rules.In}, err
		}
		if rules.In == nil {
			rules.In = make(map[string]retain.Policy)
		}
		rules.In[in] = policy
		return rules, err
	}))
}

// RemoveRetention removes the policy that is stored for a path, so that the general one holds
// there again. It returns StatusNotFound if there is none, and the errors of [DB.SetRetention].
// The empty path removes the general policy, if there is one, and leaves those of paths.
func (db *DB) RemoveRetention(ctx context.Context, in string) error {
	const op = "remove_retention"
	if in == "" {
		return withOp(op, db.storeRules(ctx, func(v *catalog.View) (retain.Rules, error) {
			rules, err := tree.StoredRules(v)
			return retain.Rules{In: rules.In}, err
		}))
	}
	in, err := runPath("in", in)
	if err != nil {
		return withOp(op, err)
	}
	return withOp(op, db.storeRules(ctx, func(v *catalog.View) (retain.Rules, error) {
		rules, err := tree.StoredRules(v)
		if _, found := rules.In[in]; err == nil && !found {
			err = tree.Refuse(tree.Missing, "no policy is stored for %s", tree.Quote(in))
		}
		delete(rules.In, in)
		return rules, err
	}))
}

// storeRules commits the rules that a function makes of the latest state.
func (db *DB) storeRules(ctx context.Context, change func(*catalog.View) (retain.Rules, error)) error {
	if err := db.writable(); err != nil {
		return err
	}
	// A service stores its policy at each start, which must wait for no turn, and work without its bucket.
	if db.engine().Catalog.IsLive() || !db.engine().Queue.HasUpstream() {
		_ = db.beforeDecision(ctx) // in an outage, the policy that the file has will do
		differs := true
		err := db.view(ctx, catalog.Live, true, func(v *catalog.View) (err error) {
			_, differs, err = changedRules(v, change)
			return err
		})
		if err == nil && !differs {
			return nil
		}
	}
	_, err := db.commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		value, differs, err := changedRules(&p.Tx().View, change)
		if err == nil && differs {
			p.Annotate(tree.AttributePolicy, value)
		}
		return err
	}})
	return err
}

// changedRules returns the rules that a function makes of a state, as they are stored, and whether the state has others.
func changedRules(v *catalog.View, change func(*catalog.View) (retain.Rules, error)) (value []byte, differs bool, err error) {
	rules, err := change(v)
	stored, _ := tree.StoredRules(v) // rules that cannot be read may be removed
	rules.Interrupted = stored.Interrupted
	needed := !rules.Empty() || rules.Interrupted
	if err == nil && needed {
		value, err = json.Marshal(rules)
	}
	if err != nil {
		return nil, false, err
	}
	old, err := v.Annotation(tree.AttributePolicy)
	return value, !bytes.Equal(old.Value, value), err
}

// Retention returns the stored general policy as options for [DB.Forget], or nil if there is none.
// Its Zone is nil: whoever applies it says when a day begins.
//
// It returns StatusInvalidArgument with CodeNewerFormat for a policy with a rule that this
// release does not know, which might keep more; and StatusClosed.
func (db *DB) Retention() (*ForgetOptions, error) {
	all, err := db.Retentions()
	if len(all) == 0 || all[0].In != "" {
		return nil, err
	}
	return &all[0], nil
}

// Retentions returns all stored policies: the general one, if there is one, and then those with
// In, by path. Its errors are those of [DB.Retention].
func (db *DB) Retentions() (all []ForgetOptions, err error) {
	if err := db.beforeRead(context.Background(), catalog.Live); err != nil {
		return nil, withOp("retention", err)
	}
	rules, err := db.storedRules()
	if err != nil {
		return nil, withOp("retention", err)
	}
	return retentionsOf(rules), nil
}

// Retentions is [DB.Retentions] as of the snapshot's revision.
func (s *Snapshot) Retentions() (all []ForgetOptions, err error) {
	at := s.Tree()
	err = at.db.view(context.Background(), at.at, true, func(v *catalog.View) error {
		rules, err := tree.StoredRules(v)
		all = retentionsOf(rules)
		return err
	})
	return all, withOp("retention", err)
}

func retentionsOf(rules retain.Rules) (all []ForgetOptions) {
	if !rules.Policy.Empty() {
		all = append(all, optionsOf(rules.Policy))
		all[0].Unnamed = rules.Unnamed
	}
	for _, in := range slices.Sorted(maps.Keys(rules.In)) {
		options := optionsOf(rules.In[in])
		options.In = in
		all = append(all, options)
	}
	return all
}

func (db *DB) storedRules() (rules retain.Rules, err error) {
	err = db.view(context.Background(), catalog.Live, false, func(v *catalog.View) (err error) {
		rules, err = tree.StoredRules(v)
		return err
	})
	return rules, err
}

func optionsOf(p retain.Policy) ForgetOptions {
	return ForgetOptions{
		KeepLast: p.Last, KeepHourly: p.Hourly, KeepDaily: p.Daily, KeepWeekly: p.Weekly,
		KeepMonthly: p.Monthly, KeepYearly: p.Yearly, KeepWithin: p.Within,
	}
}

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

// Place is a file or a bucket that the database pushes to or pulls from.
type Place struct {
	// Name is its URL or absolute path. If that was not recorded, it begins with "unnamed-".
	Name string `json:"name"`
	// Origin says that the database was cloned from there.
	Origin bool `json:"origin,omitempty"`
	// Revision is the last one shared with it, which [DB.Forget] keeps. It is zero if none is known.
	Revision int64 `json:"revision,omitempty"`
}

// Places returns the places that the file remembers. It asks none of them, and is safe for concurrent
// use. It returns StatusCanceled and StatusClosed.
func (db *DB) Places(ctx context.Context) (list []Place, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) error {
		places, err := db.engine().Remotes(v)
		for _, p := range places {
			list = append(list, Place{Name: p.Name, Origin: p.Origin, Revision: p.Bookmark.Revision})
		}
		return err
	})
	return list, withOp("places", err)
}

// ForgetVersions drops earlier versions of files from every revision, as if they had never been
// written: a revision that showed one shows the version before it, or no file. Of each record
// only Entity and Revision are read. Versions that are gone already are passed over. Every
// revision stays readable, and the latest does not change. Otherwise it is as [DB.Forget],
// whose errors it returns.
//
// It changes nothing, and returns StatusInvalidArgument, for a version that is current, is a
// directory's, is shown by a tagged revision, or began with a move; and for one whose path, or
// that of the version before it, was changed by the move of a directory.
func (db *DB) ForgetVersions(ctx context.Context, versions []Record) (*ForgetReport, error) {
	report, err := db.forget(ctx, "forget_versions", ForgetOptions{}, engine.ForgetOptions{Versions: versionIDs(versions)})
	if err != nil {
		return nil, err
	}
	return newForgetReport(report), nil
}

// CheckForgetVersions returns the refusal that [DB.ForgetVersions] would, without looking at
// anything but those files' histories.
func (db *DB) CheckForgetVersions(ctx context.Context, versions []Record) error {
	return withOp("forget_versions", db.view(ctx, catalog.Live, true, func(v *catalog.View) error {
		return tree.CheckDrop(v, versionIDs(versions))
	}))
}

func versionIDs(versions []Record) map[catalog.VersionID]bool {
	ids := make(map[catalog.VersionID]bool, len(versions))
	for _, v := range versions {
		ids[catalog.VersionID{Entity: v.Entity, Revision: v.Revision}] = true
	}
	return ids
}
