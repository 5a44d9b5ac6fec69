package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// Choice is a decision about what stays, with what it was made from.
type Choice struct {
	retain.Decision
	Commits []retain.Commit
	Rules   retain.Rules

	detaching detaching
}

// kept returns the revisions that stay, ascending.
func (c *Choice) kept() (revisions []int64) {
	for i, reasons := range c.Reasons {
		if reasons != nil {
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
	history, err := readHistory(v, rules)
	if err != nil {
		return nil, err
	}
	detaching, err := e.findDetaching(v, o)
	if err != nil {
		return nil, err
	}
	now := e.options.Now()
	pins, err := e.pins(v, now, &detaching)
	if err != nil {
		return nil, err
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
	return &Choice{decision, history.Commits, rules, detaching}, nil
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
