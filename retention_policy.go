package stardust

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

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
			p.Note(tree.AttributePolicy, value)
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
	old, err := v.Note(tree.AttributePolicy)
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
