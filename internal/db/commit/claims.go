package commit

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/internal/db/tree"
)

type claimsKey struct{}

// heldClaims are the claims of one operation, which may make several commits.
type heldClaims struct {
	list    []tree.Claim
	commits *Tracker
}

// WithClaims returns a context whose first commit of edits is refused with [tree.Stale] unless some claims hold in that
// commit. Later commits are not checked, because the first one has changed what the claims are about. The tracker has the
// context's commits.
func WithClaims(ctx context.Context, claims []tree.Claim) (context.Context, *Tracker) {
	ctx, commits := Track(ctx)
	return context.WithValue(ctx, claimsKey{}, heldClaims{claims, commits}), commits
}

// ClaimsOf returns the claims that the next commit of a context must check, or nil.
func ClaimsOf(ctx context.Context) []tree.Claim {
	held, ok := ctx.Value(claimsKey{}).(heldClaims)
	if !ok || held.commits.Last() != 0 {
		return nil
	}
	return held.list
}

// RequireClaims refuses the write unless some claims hold. Call it before anything else is planned.
func (p *Plan) RequireClaims(claims []tree.Claim) error {
	if len(claims) == 0 {
		return nil
	}
	isBreached := false
	err := tree.Breaches(&p.tx.View, claims, func(tree.Breach) bool {
		isBreached = true
		return false
	})
	if isBreached || errors.Is(err, tree.ErrUnknownRevision) {
		return tree.Refuse(tree.Stale, "something has changed since the revision that was seen")
	}
	return err
}
