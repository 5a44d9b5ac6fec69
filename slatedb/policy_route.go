package slatedb

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

var (
	// ErrMultipartMetadata refuses to write a manifest or compactions object in
	// parts: a policy has to see them whole.
	ErrMultipartMetadata = errors.New("a SlateDB manifest or compactions object cannot be uploaded in parts through a mirror")
	// ErrMutableSST refuses to update a mirrored SST: they are written once.
	ErrMutableSST = errors.New("a mirrored SST is written once and cannot be updated")
)

// isMetadata reports whether a path ends like a manifest or compactions object.
func isMetadata(path objectstore.Path) bool {
	s := string(path)
	return strings.HasSuffix(s, slateformat.KindManifest.Suffix()) || strings.HasSuffix(s, slateformat.KindCompactions.Suffix())
}

// metadataName takes apart the path of a manifest or compactions object. It
// reports false for every other path, and for a name that SlateDB gives to none.
func metadataName(path objectstore.Path) (slateformat.Name, bool) {
	if !isMetadata(path) {
		return slateformat.Name{}, false
	}
	name, ok := slateformat.ParseName(path)
	return name, ok && (name.Kind == slateformat.KindManifest || name.Kind == slateformat.KindCompactions)
}

// ReadRoute implements mirror.Policy (RFC 0034, Routing).
func (p *Policy) ReadRoute(path objectstore.Path, options *objectstore.GetOptions) (mirror.ReadRoute, error) {
	if isMetadata(path) {
		err := p.state.checkRoot(path)
		if err != nil && (p.state.isOfParent(path) || p.refuse(err) == nil) {
			return mirror.ReadRemote, nil
		}
		return mirror.ReadObserve, err
	}
	tag, tagged := TagOf(options.Extensions)
	if !tagged && p.options.PathTags {
		name, ok := slateformat.ParseName(path)
		if ok && name.Kind == slateformat.KindCompacted {
			return p.routeUntaggedRead(path, name), nil
		}
	}
	switch {
	case p.lost.has(path):
		return p.routeLostRead(), nil
	case !tagged || !p.selects(tag):
		return mirror.ReadRemote, nil
	case tag.Retry != NoRetry:
		return mirror.ReadRefetch, nil
	case p.noteMisplaced(path) || p.state.view().newest.IsNewerFormat():
		return mirror.ReadThrough, nil
	default:
		return mirror.ReadLocal, nil
	}
}

// IsImmutable implements mirror.ImmutableNamer, so that the read of an SST costs no request on any route.
func (*Policy) IsImmutable(path objectstore.Path) bool { return slateformat.IsImmutable(path) }

// PutRoute implements mirror.Policy (RFC 0034, Routing). It refuses an update
// of a mirrored SST with ErrMutableSST.
func (p *Policy) PutRoute(path objectstore.Path, options *objectstore.PutOptions) (mirror.WriteRoute, error) {
	if isMetadata(path) {
		err := p.state.recordRoot(path)
		if err != nil && (p.state.isOfParent(path) || p.refuse(err) == nil) {
			return mirror.WriteRemote, nil
		}
		return mirror.WriteObserve, err
	}
	mirrored, err := p.mirrors(path, options.Mode, options.Extensions)
	if mirrored {
		return mirror.WriteMirror, err
	}
	return mirror.WriteRemote, err
}

// MultipartRoute implements mirror.Policy (RFC 0034, Routing). It refuses
// manifests and compactions objects with ErrMultipartMetadata, and an update of
// a mirrored SST with ErrMutableSST.
func (p *Policy) MultipartRoute(path objectstore.Path, options *objectstore.MultipartOptions) (mirror.MultipartRoute, error) {
	if isMetadata(path) {
		return mirror.MultipartRemote, p.refuse(fmt.Errorf("%w: write %q with a single PUT", ErrMultipartMetadata, string(path)))
	}
	mirrored, err := p.mirrors(path, options.Mode, options.Extensions)
	if mirrored {
		return mirror.MultipartMirror, err
	}
	return mirror.MultipartRemote, err
}

// mirrors reports whether a write goes to both stores.
func (p *Policy) mirrors(path objectstore.Path, mode objectstore.PutMode, extensions objectstore.Extensions) (bool, error) {
	tag, tagged := TagOf(extensions)
	mirrored := tagged && p.selects(tag) || !tagged && p.options.PathTags && p.ownsWrite(path)
	if mirrored && mode == objectstore.Update {
		return false, p.refuse(fmt.Errorf("%w: put %q with another mode", ErrMutableSST, string(path)))
	}
	return mirrored, nil
}

// selects reports whether a tagged call is for a compacted SST of a selected
// segment. With a predicate, a call without a segment and every call before the
// first manifest is not, since the predicate needs both.
func (p *Policy) selects(tag CallTag) bool {
	if tag.SSTType != TypeCompacted {
		return false
	}
	if p.options.SegmentPredicate == nil {
		return true
	}
	segment, ok := tag.Segment()
	return ok && p.selector(p.state.view().newest)(segment)
}

// ownsWrite reports whether an untagged write is for an SST of the database, as
// far as its path can tell.
func (p *Policy) ownsWrite(path objectstore.Path) bool {
	name, ok := slateformat.ParseName(path)
	return ok && name.Kind == slateformat.KindCompacted && p.owns(p.state.view(), name)
}

func (p *Policy) owns(v *policyView, name slateformat.Name) bool {
	return p.options.SegmentPredicate == nil && (!v.rootKnown || v.isHome(name.Root))
}

// routeUntaggedRead routes the read of a compacted SST by its path. The SST is mirrored if it is the database's
// own, or one that the database borrows.
func (p *Policy) routeUntaggedRead(path objectstore.Path, name slateformat.Name) mirror.ReadRoute {
	v := p.state.view()
	switch {
	case p.lost.has(path):
		return p.routeLostRead()
	case p.noteMisplaced(path) || p.owns(v, name) || p.retains(v, name):
		return mirror.ReadThrough
	}
	return mirror.ReadRemote
}

// routeLostRead routes the read of an SST that could not be downloaded.
func (p *Policy) routeLostRead() mirror.ReadRoute {
	if p.options.PassThrough {
		return mirror.ReadThrough
	}
	return mirror.ReadRemote
}

// retains reports whether a compacted SST is retained, and named in the layout that its database has.
func (p *Policy) retains(v *policyView, name slateformat.Name) bool {
	return slices.ContainsFunc(p.state.owners.under(name.Root), func(o *owner) bool {
		return o.sstRoot() == name.Root && v.retained.has(newSSTRef(o.number, name.SST))
	})
}
