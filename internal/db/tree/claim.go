package tree

// A person chooses files by what a screen shows, and somebody else may change them before the person acts. A path and the
// revision that was shown stand for an entity in one version, and for all that was beneath it. So those two are enough to
// check a choice, and an account that may not use entities can name them.

import (
	"errors"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Claim says that a path has the same node as at a revision, in the same version, or that it still has none.
type Claim struct {
	Path  string
	Since int64
	Depth Depth
}

// Depth says what a [Claim] covers of the files beneath a directory.
type Depth int

// The depths.
const (
	NodeOnly Depth = iota
	Names          // the same paths have files
	Contents       // and those files are the same versions
)

// What a [Breach] can be.
const (
	BreachCreated  = "created"
	BreachChanged  = "changed"  // in its content or attributes
	BreachReplaced = "replaced" // it is gone, and another node has its path
	BreachMoved    = "moved"
	BreachRemoved  = "removed"
)

// Breach is a change that makes a [Claim] untrue.
type Breach struct {
	Action    string
	Path      string // where the claim's node was, or the path of a file beneath it
	To        string // where a moved node is
	IsFile    bool
	IsBeneath bool
}

// ErrUnknownRevision says that a [Claim] cannot be checked, since its revision was forgotten or has never existed.
var ErrUnknownRevision = errors.New("the revision is not in the history")

// Breaches calls yield with each change that makes one of some claims untrue in the latest state, which v must show, until
// yield returns false. It returns [ErrUnknownRevision], a refusal for an invalid path, and the errors of reading.
func Breaches(v *catalog.View, claims []Claim, yield func(Breach) bool) error {
	last, err := v.LastRevision()
	if err != nil {
		return err
	}
	readable := int64(-1)
	for _, claim := range claims {
		if claim.Since == last { // the usual case, in which a large selection costs no read
			continue
		}
		if claim.Since != readable {
			err := v.CheckRevisionReadable(claim.Since)
			if claim.Since > last || errors.As(err, new(*catalog.ForgottenError)) {
				return ErrUnknownRevision
			}
			if err != nil {
				return err
			}
			readable = claim.Since
		}
		isStopped := false
		err := claim.breaches(v.At(claim.Since), v, last, func(b Breach) bool {
			isStopped = !yield(b)
			return !isStopped
		})
		if err != nil || isStopped {
			return err
		}
	}
	return nil
}

func (c *Claim) breaches(then, now *catalog.View, last int64, yield func(Breach) bool) error {
	before, errBefore := nodeOrNil(then, c.Path)
	after, errAfter := nodeOrNil(now, c.Path)
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	top := Pair{c.Path, before, after}
	breach, isBreach := top.breach()
	if before != nil && !top.sameNode() {
		names, err := Path(now, before.Entity)
		if err == nil {
			breach = Breach{Action: BreachMoved, Path: c.Path, To: strings.Join(names, "/"), IsFile: before.File}
		} else if !Refused(err) {
			return err
		}
	}
	if isBreach && !yield(breach) || c.Depth == NodeOnly || after == nil || after.File {
		return nil
	}
	return Compare(operandOf(then, c.Since, before), operandOf(now, last, after), true, func(p Pair) bool {
		isAtTop := p.Path == ""
		p = Pair{c.Path + "/" + p.Path, fileOrNil(p.Before), fileOrNil(p.After)}
		breach, isBreach := p.breach()
		if isAtTop || !isBreach || c.Depth == Names && p.Before != nil && p.After != nil {
			return true
		}
		breach.IsBeneath = true
		return yield(breach)
	})
}

// breach says how a pair differs, if it does.
func (p *Pair) breach() (_ Breach, differs bool) {
	switch {
	case p.Before == nil && p.After == nil, p.sameNode() && p.Before.Revision == p.After.Revision:
		return Breach{}, false
	case p.Before == nil:
		return Breach{Action: BreachCreated, Path: p.Path, IsFile: p.After.File}, true
	case p.After == nil:
		return Breach{Action: BreachRemoved, Path: p.Path, IsFile: p.Before.File}, true
	case p.sameNode():
		return Breach{Action: BreachChanged, Path: p.Path, IsFile: p.After.File}, true
	}
	return Breach{Action: BreachReplaced, Path: p.Path, IsFile: p.After.File}, true
}

func operandOf(v *catalog.View, at int64, top *catalog.Node) Operand {
	return Operand{Read: func(read func(*catalog.View) error) error { return read(v) }, At: at, Top: top}
}

func nodeOrNil(v *catalog.View, path string) (*catalog.Node, error) {
	names, err := SplitPath(path)
	if err != nil {
		return nil, err
	}
	n, err := At(v, path, names)
	if Refused(err) {
		return nil, nil //nolint:nilnil // as in a Pair
	}
	return &n, err
}

func fileOrNil(n *catalog.Node) *catalog.Node {
	if n == nil || !n.File {
		return nil
	}
	return n
}
