package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Erasure is the purge of one literal path. Its fields are those of a [tree.Selection].
type Erasure struct {
	Path    string
	Expired bool
}

// Erased says what the purge of one path took, or would take.
type Erased struct {
	// Paths, Namesakes and Policies are those of the [tree.Purge].
	Paths, Namesakes, Policies []string
	Remnants                   []Remnant
	ChunkBytes                 int64
}

// Erase is [Engine.Forget] that only purges one literal path, which begins with a slash. It costs the
// history of what it takes. The file's holder plans it.
func (e *Engine) Erase(ctx context.Context, of Erasure, dryRun bool) (Erased, error) {
	if e.guest != nil && !dryRun && e.Queue.RunOf(ctx) == nil { // only this process can sign for its run
		erased, err := e.guest.erase(ctx, of)
		if !errors.Is(err, errOldHolder) {
			return erased, err
		}
	}
	return e.erase(ctx, of, dryRun, nil)
}

// Purge is [Engine.Forget] that only purges a selection, which need not match anything.
func (e *Engine) Purge(ctx context.Context, of *tree.Selection) error {
	_, err := e.Forget(ctx, ForgetOptions{Purge: of})
	if tree.ReasonOf(err) == tree.Missing {
		return nil
	}
	return err
}

// erase plans in this process. If planned is not nil, it gets the plan before the commit.
func (e *Engine) erase(ctx context.Context, of Erasure, dryRun bool, planned func(Erased)) (Erased, error) {
	f := forgetting{engine: e, options: ForgetOptions{Purge: &tree.Selection{Path: of.Path, Expired: of.Expired, All: true}, DryRun: dryRun}}
	f.keepsAll = dryRun || e.guest == nil // a holder of an earlier release wants a list of the revisions
	if planned != nil {
		f.planned = func() { planned(f.report.erased()) }
	}
	if err := f.run(ctx); err != nil {
		return Erased{}, err
	}
	return f.report.erased(), nil
}

func (r *ForgetReport) erased() Erased {
	return Erased{r.Purge.Paths, r.Purge.Namesakes, r.Purge.Policies, r.Remnants, r.ChunkBytes}
}

// erase is the holder's side of an opErase.
func (v *visit) erase(ctx context.Context, call *holder.Call[message], m *message) (Erased, error) {
	ctx, cancel := withDeadline(commit.WithAuthor(ctx, m.Author), m.Deadline)
	defer cancel()
	return v.engine.erase(ctx, Erasure{m.Path, m.Expired}, false, func(plan Erased) { call.Send(&message{Erased: plan}) })
}

// erase has the holder erase a path. Its error is errOldHolder if that cannot.
func (g *guest) erase(ctx context.Context, of Erasure) (erased Erased, err error) {
	if err := commit.CheckOwner(ctx); err != nil {
		return erased, err
	}
	m := &message{Op: opErase, Path: of.Path, Expired: of.Expired, Author: commit.AuthorOf(ctx)}
	m.Deadline, _ = ctx.Deadline()
	g.engine.compacted.Store(false)
	holders := 0
	err = g.link.use(ctx, func(to *peer) error {
		holders++
		return askToErase(ctx, to, m, &erased)
	})
	refused, _ := errors.AsType[*tree.RefusedError](err)
	if holders > 1 && erased.Paths != nil && refused != nil && refused.Reason == tree.Missing {
		return erased, nil // a holder has ended between its commit and its answer
	}
	return erased, ofSentWrite(err)
}

// askToErase sets erased to the plan, and then to the result.
func askToErase(ctx context.Context, to *peer, m *message, erased *Erased) error {
	if !to.hello.Cuts {
		return errOldHolder
	}
	call, err := to.call(ctx, m)
	if err != nil {
		return err
	}
	defer call.Close()
	for {
		answer, err := receive(ctx, call)
		if err != nil {
			return err
		}
		*erased = answer.Erased
		if answer.Op == opErase {
			return nil
		}
	}
}

// checkHolder refuses a forget that a holder of an earlier release would carry out wrongly.
func checkHolder(to *peer, cuts bool) error {
	if cuts && !to.hello.Cuts {
		return &status.Error{
			Status: status.Unavailable, Message: "the process that holds the database is of a release before 0.8, which cannot take only some " +
				"versions of a moved file; nothing was changed. Stop or upgrade that process, and try again",
		}
	}
	return nil
}

// Remnant is content of purged files that another payload keeps. The root package's Remnant
// documents the fields.
type Remnant struct {
	Digest        digest.Digest
	Path          string
	Revision      int64
	Chunks, Bytes int64
	Moved         bool
}

// findRemnants says who keeps chunks of the files that a purge takes, and where versions of those files stay.
func findRemnants(v *catalog.View, gone *catalog.Forgetting, purge *tree.Purge) (list []Remnant, err error) {
	if purge == nil {
		return nil, nil
	}
	outside := maps.Clone(purge.Outside)
	for _, row := range slices.Sorted(maps.Keys(gone.Keepers)) {
		p, _, err := v.FindPayload(row)
		if err != nil {
			return nil, err
		}
		r := Remnant{Digest: p.Digest}
		for id := range gone.Keepers[row] {
			c, err := v.Chunk(id)
			if err != nil {
				return nil, err
			}
			r.Chunks++
			r.Bytes += c.Size
		}
		if r.Path, r.Revision, err = findName(v, gone, row); err != nil {
			return nil, err
		}
		_, r.Moved = outside[r.Path]
		delete(outside, r.Path)
		list = append(list, r)
	}
	for _, path := range slices.Sorted(maps.Keys(outside)) {
		kept := outside[path]
		r := Remnant{Digest: kept.Digest, Path: path, Moved: true}
		if kept.Until != catalog.Live {
			r.Revision = gone.KeptFrom(kept.Since)
		}
		if r.Revision < kept.Until { // or else the same forget takes it
			list = append(list, r)
		}
	}
	return list, nil
}

// findName returns the path of a file that keeps a payload, or none. The revision is a kept one that
// has it there, or zero if it is there now.
func findName(v *catalog.View, gone *catalog.Forgetting, payload int64) (path string, revision int64, err error) {
	version, found, err := v.Namer(gone, payload)
	if err != nil || !found {
		return "", 0, err
	}
	now, exists, err := v.Node(version.Entity)
	if err != nil {
		return "", 0, err
	}
	if !exists || now.Revision != version.Revision {
		revision = gone.KeptFrom(version.Revision)
		v = v.At(revision)
	}
	file, err := tree.Node(v, version.Entity)
	if err != nil {
		return "", 0, err
	}
	names := []string{file.Name}
	err = tree.Climb(v, file.Parent, func(n *catalog.Node) error {
		names = append(names, n.Name)
		return nil
	})
	slices.Reverse(names)
	return "/" + strings.Join(names, "/"), revision, err
}
