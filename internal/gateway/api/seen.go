package api

// A person chooses files by what a page shows, and somebody else may change those files before the person acts. So a request
// can name the revision that was seen. The commit then checks that the request's paths have what they had in that revision.

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

const (
	codeChangedMeanwhile = "changed_meanwhile"
	// maxListedBeneath bounds the files beneath directories that a report lists for each action.
	maxListedBeneath = 20
)

// Seen is the part of a request that ties it to a revision.
type Seen struct {
	Seen int64 `json:"seen,omitempty" minimum:"0" doc:"The revision in which the paths were chosen. If they have changed since, the request fails with the code changed_meanwhile. 0 skips the check."`
}

// Meanwhile says what has happened to some paths since a revision.
type Meanwhile struct {
	Revision int64            `json:"revision" doc:"The latest revision, up to which this tells."`
	Unknown  bool             `json:"unknown,omitempty" doc:"The earlier revision is not in the history, so anything may have changed."`
	Changes  []Breach         `json:"changes" nullable:"false" doc:"One for each of the paths that has changed."`
	Beneath  []Breach         `json:"beneath" nullable:"false" doc:"The changes of files beneath those paths: the first 20 of each action."`
	Counts   map[string]int64 `json:"counts" doc:"By action, the number of all changes of files beneath those paths."`
}

// Breach is what has happened to the node at a path.
type Breach struct {
	Action string `json:"action" enum:"created,changed,replaced,moved,removed"`
	Path   string `json:"path" doc:"It begins with a slash."`
	To     string `json:"to,omitempty" doc:"Where a moved node is now."`
	Kind   string `json:"kind" enum:"file,directory"`
}

type meanwhileRequest struct {
	Paths   []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories."`
	Seen    int64    `json:"seen" minimum:"0" doc:"The revision in which they had those paths."`
	Beneath bool     `json:"beneath,omitempty" doc:"Also compare the files beneath directories."`
}

type meanwhileOutput struct{ Body *Meanwhile }

func (h *Handler) addMeanwhileRoutes() {
	operation := h.describeWrite("meanwhile", "/v1/meanwhile", meanwhileRequest{}, "Say what has happened to some paths since a revision.",
		"A node that was moved to where the account may not look counts as removed. It changes nothing, and is refused for a link.")
	h.documents[operation.Path] = documentRoute{h.checkMaySeeHistory, h.schema(meanwhileRequest{})}
	delete(operation.Responses, "200") // huma describes meanwhileOutput
	huma.Register(h.api, operation, func(ctx context.Context, in *struct{ Body meanwhileRequest }) (*meanwhileOutput, error) {
		depth := tree.NodeOnly
		if in.Body.Beneath {
			depth = tree.Contents
		}
		report, err := h.meanwhile(ctx, claimsOn(ctx, in.Body.Seen, depth, in.Body.Paths))
		return &meanwhileOutput{report}, problemOrNil(err)
	})
}

func (h *Handler) checkMaySeeHistory(ctx context.Context) error {
	_, err := h.historyRoot(ctx)
	return err
}

// claims returns the claims of a request about some of its paths, or nil if it names no revision.
func (s Seen) claims(ctx context.Context, depth tree.Depth, paths ...string) []tree.Claim {
	if s.Seen == 0 {
		return nil
	}
	return claimsOn(ctx, s.Seen, depth, paths)
}

func claimsOn(ctx context.Context, since int64, depth tree.Depth, paths []string) []tree.Claim {
	claims := make([]tree.Claim, len(paths))
	for i, path := range paths {
		claims[i] = tree.Claim{Path: grant.From(ctx).Path(trimSlashes(path)), Since: since, Depth: depth}
	}
	return claims
}

// ifUnchanged calls write with a context whose first commit checks some claims. If write commits nothing, and a claim is
// untrue, the error says what has changed, since that explains any other outcome.
func (h *Handler) ifUnchanged(ctx context.Context, claims []tree.Claim, write func(context.Context) error) error {
	if len(claims) == 0 {
		return write(ctx)
	}
	checked, commits := commit.WithClaims(ctx, claims)
	err := write(checked)
	if commits.Last() != 0 {
		return err
	}
	if refusal, ok := errors.AsType[*Problem](h.requireUnchanged(ctx, claims)); ok {
		return refusal
	}
	return err
}

// requireUnchanged returns a problem with the code changed_meanwhile unless some claims hold now.
func (h *Handler) requireUnchanged(ctx context.Context, claims []tree.Claim) error {
	report, err := h.meanwhile(ctx, claims)
	if err != nil || !report.Unknown && len(report.Changes)+len(report.Beneath) == 0 {
		return err
	}
	refusal := newProblem(stardust.StatusConflict, codeChangedMeanwhile, "something has changed since the revision that was seen, so nothing was done", http.StatusConflict)
	refusal.Meanwhile = report
	return refusal
}

// meanwhile reports the changes that make some claims untrue, as far as the request may know of them.
func (h *Handler) meanwhile(ctx context.Context, claims []tree.Claim) (*Meanwhile, error) {
	report := &Meanwhile{Changes: []Breach{}, Beneath: []Breach{}, Counts: map[string]int64{}}
	for i, claim := range claims {
		if i > 0 && claim.Since == claims[i-1].Since {
			continue
		}
		_, err := h.pastSnapshot(ctx, claim.Since) // the account's root may have been somebody else's then
		if err != nil && problemOf(err).http != http.StatusNotFound {
			return nil, err
		}
		report.Unknown = report.Unknown || err != nil
	}
	err := core.Tree(h.currentTree(ctx)).Read(func(v *catalog.View) (err error) {
		if report.Revision, err = v.LastRevision(); err != nil || report.Unknown {
			return err
		}
		return tree.Breaches(v, claims, func(b tree.Breach) bool {
			report.add(grant.From(ctx), b)
			return ctx.Err() == nil
		})
	})
	if errors.Is(err, tree.ErrUnknownRevision) {
		report.Unknown, err = true, nil
	}
	return report, core.WithOp(core.OpHistory, errors.Join(err, ctx.Err()))
}

func (m *Meanwhile) add(g *grant.Grant, b tree.Breach) {
	told := Breach{Action: b.Action, Kind: string(stardust.KindDirectory)}
	told.Path, _ = g.Relative(b.Path)
	if b.IsFile {
		told.Kind = string(stardust.KindFile)
	}
	if to, isInside := g.Relative(b.To); b.Action == tree.BreachMoved && isInside {
		told.To = to
	} else if b.Action == tree.BreachMoved {
		told.Action = tree.BreachRemoved
	}
	if !b.IsBeneath {
		m.Changes = append(m.Changes, told)
		return
	}
	if m.Counts[b.Action]++; m.Counts[b.Action] <= maxListedBeneath {
		m.Beneath = append(m.Beneath, told)
	}
}
