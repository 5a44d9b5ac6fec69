package stardust

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/tree"
)

// storedPolicy is the value of tree.AttributePolicy.
type storedPolicy struct {
	Last    int           `json:"last,omitempty"`
	Hourly  int           `json:"hourly,omitempty"`
	Daily   int           `json:"daily,omitempty"`
	Weekly  int           `json:"weekly,omitempty"`
	Monthly int           `json:"monthly,omitempty"`
	Yearly  int           `json:"yearly,omitempty"`
	Within  time.Duration `json:"within,omitempty"`
	Unnamed bool          `json:"unnamed,omitempty"`
}

// SetRetention stores a retention policy in the history, as a tag is, so that clones and
// backups have it. It stores the Keep options and Unnamed; nil removes the policy. It forgets
// nothing, and makes no commit if the policy is the same.
//
// It returns StatusInvalidArgument for options without a rule, and the errors of a commit.
func (db *DB) SetRetention(ctx context.Context, options *ForgetOptions) error {
	const op = "set_retention"
	var value []byte
	if o := options; o != nil {
		if policy := o.policy(); policy.Empty() || o.KeepWithin < 0 {
			return withOp(op, errKeepsNothing())
		}
		value, _ = json.Marshal(storedPolicy{o.KeepLast, o.KeepHourly, o.KeepDaily, o.KeepWeekly, o.KeepMonthly, o.KeepYearly, o.KeepWithin, o.Unnamed}) // numbers only
	}
	if err := db.writable(); err != nil {
		return withOp(op, err)
	}
	_, err := db.commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		old, err := p.Tx().Attribute(catalog.Root, tree.AttributePolicy)
		if err == nil && !bytes.Equal(old, value) {
			p.Note(tree.AttributePolicy, value)
		}
		return err
	}})
	return withOp(op, err)
}

// Retention returns the stored policy as options for [DB.Forget], or nil if there is none.
// Its Zone is nil: whoever applies it says when a day begins.
//
// It returns StatusInvalidArgument with CodeNewerFormat for a policy with a rule that this
// release does not know, which might keep more; and StatusClosed.
func (db *DB) Retention() (options *ForgetOptions, err error) {
	err = db.view(context.Background(), catalog.Live, false, func(v *catalog.View) error {
		text, err := v.Attribute(catalog.Root, tree.AttributePolicy)
		if err != nil || text == nil {
			return err
		}
		var p storedPolicy
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&p); err != nil {
			return &Error{Status: StatusInvalidArgument, Code: CodeNewerFormat, Message: "the stored retention policy is of a newer release", Err: err}
		}
		options = &ForgetOptions{
			KeepLast: p.Last, KeepHourly: p.Hourly, KeepDaily: p.Daily, KeepWeekly: p.Weekly,
			KeepMonthly: p.Monthly, KeepYearly: p.Yearly, KeepWithin: p.Within, Unnamed: p.Unnamed,
		}
		return nil
	})
	return options, withOp("retention", err)
}
