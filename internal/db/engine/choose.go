package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Choice is a decision about what stays, with what it was made from.
type Choice struct {
	retain.Decision
	Commits []retain.Commit
	Rules   retain.Rules

	detaching detaching
	skim      catalog.Skim
	// listed, if not zero, is the revision after which Commits lacks some. All of those stay.
	listed int64
}

// keepsAll reports whether no revision goes.
func (c *Choice) keepsAll() bool {
	return !slices.ContainsFunc(c.Reasons, func(reasons []string) bool { return reasons == nil })
}

// kept returns the revisions that stay, ascending. So do all after the last of them.
func (c *Choice) kept() (revisions []int64) {
	for i, reasons := range c.Reasons {
		if reasons != nil && (c.listed == 0 || c.Commits[i].ID <= c.listed) {
			revisions = append(revisions, c.Commits[i].ID)
		}
	}
	return revisions
}

// Choose returns which revisions a forget would keep, without looking for what it would free.
func (e *Engine) Choose(ctx context.Context, o ForgetOptions) (choice *Choice, err error) {
	err = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		choice, err = e.choose(v, &o)
		return err
	})
	return choice, err
}

// choose gathers what package retain decides by, and asks it.
func (e *Engine) choose(v *catalog.View, o *ForgetOptions) (*Choice, error) {
	rules, err := o.rules(v)
	if err != nil {
		return nil, err
	}
	now := e.options.Now()
	var skim catalog.Skim
	if o.unattended {
		skim = skimFor(rules, now)
	}
	history, listed, err := readHistory(v, rules, skim)
	if err != nil {
		return nil, err
	}
	detaching, err := e.findDetaching(v, o)
	if err != nil {
		return nil, err
	}
	pins, err := e.pins(v, now, &detaching)
	if err != nil {
		return nil, err
	}
	if listed != 0 {
		pins = append(pins, retain.Pin{First: listed, Last: catalog.Live, Reason: "within"})
	}
	decision, err := retain.Decide(history, retain.Request{
		Rules: rules, Now: now, Zone: o.Zone, Unattended: o.unattended, Grace: o.Grace,
		Pins: append(pins, o.pins...), Drop: o.Revisions, End: o.EndSeries,
	})
	if refused, ok := errors.AsType[*retain.RefusedError](err); ok && refused.Missing {
		return nil, cmp.Or(v.Readable(refused.Revision), tree.Refuse(tree.Missing, "%v", refused))
	}
	if errors.As(err, new(*retain.UnknownSeriesError)) {
		return nil, tree.Refuse(tree.Missing, "%v", err)
	}
	if err != nil {
		return nil, tree.Refuse(tree.Invalid, "%v", err)
	}
	return &Choice{decision, history.Commits, rules, detaching, skim, listed}, nil
}

// A pass must not cost the revisions of its window, which all stay. They matter only because they push older
// ones out of the counts, so a decision without some of them can only keep more. It keeps hardly more if it has
// the runs, the newest revisions, and one revision of each period that is counted.

// skimNewest is how many of the newest revisions it reads, besides those of the rule "last".
const skimNewest = 256

// skimFor returns which revisions a pass need not read.
func skimFor(rules retain.Rules, now time.Time) catalog.Skim {
	window, last, step := time.Duration(0), 0, 6*time.Hour
	for _, policy := range append(slices.Collect(maps.Values(rules.In)), rules.Policy) {
		if !policy.Empty() && (window == 0 || policy.Window(true) < window) {
			window = policy.Window(true)
		}
		if policy.Hourly != 0 {
			step = 30 * time.Minute
		}
		last = max(last, policy.Last)
	}
	return catalog.Skim{From: now.Add(-window), Until: now, Step: step, Newest: max(last, last+skimNewest)}
}

// rules returns the rules that a forget applies. The stored policies of destinations hold against
// a general one that is only given, so that no job cuts another's backups short.
func (o *ForgetOptions) rules(v *catalog.View) (retain.Rules, error) {
	if o.Policy.Empty() && !o.Stored {
		return retain.Rules{}, nil
	}
	rules, err := tree.StoredRules(v)
	switch {
	case err != nil:
		return retain.Rules{}, err
	case o.In != "":
		return rules.Only(o.In, cmp.Or(o.Policy, rules.For(o.In))), nil
	case !o.Policy.Empty():
		return retain.Rules{Policy: o.Policy, In: rules.In}, nil
	}
	return rules, nil
}
