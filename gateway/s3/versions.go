package s3

import (
	"errors"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// version returns the version that the request is about, "" being the latest.
func (q *request) version() string {
	if version := q.query.Get("versionId"); version != "null" {
		return version
	}
	return ""
}

// versionFailure distinguishes a missing version from a missing object.
func versionFailure(err error, o *objectstore.GetOptions) error {
	if errors.Is(err, objectstore.ErrNotFound) && o.Version != "" {
		return s3err.NoSuchVersion.Wrap(err)
	}
	return err
}

// requireLatest refuses a request for any version but the latest, where a Store has only
// that one.
func (x *exchange) requireLatest() error {
	if x.version() == "" {
		return nil
	}
	asked, err := x.stat()
	if err != nil {
		return err
	}
	latest, err := x.statVersion("")
	if err == nil && latest.Meta.Version != asked.Meta.Version {
		err = s3err.OperationNotImplemented.New("this for an earlier version")
	}
	return err
}

// versionPage is a page of a list of versions.
type versionPage struct {
	versions  []objectVersion
	prefixes  []string
	listing   listing
	truncated bool
	nextKey   string
	nextID    string
}

type objectVersion struct {
	objectstore.ObjectVersion
	latest bool
}

func (p *versionPage) isFull() bool {
	return p.listing.isFull(len(p.versions)+len(p.prefixes), p.nextKey)
}

// versions serves ListObjectVersions.
func (x listOps) versions() error {
	l, encode, err := x.listParameters("max-keys")
	if err != nil {
		return err
	}
	l.after, l.versions = x.query.Get("key-marker"), true
	idMarker := x.query.Get("version-id-marker")
	if idMarker != "" && l.after == "" {
		return s3err.VersionMarkerAlone.New().Argument("version-id-marker", idMarker)
	}
	p := &versionPage{listing: l}
	if err := x.collectVersions(l, idMarker, p); err != nil {
		return err
	}
	d := document.ListVersions{
		Name: x.bucketName, Prefix: encode(l.prefix), KeyMarker: encode(l.after), VersionIDMarker: idMarker,
		MaxKeys: l.limit, Delimiter: encode(l.delimiter), IsTruncated: p.truncated,
		EncodingType: x.query.Get("encoding-type"), CommonPrefixes: commonPrefixes(p.prefixes, encode),
	}
	if p.truncated {
		if err := l.checkLastName(p.nextKey); err != nil {
			return err
		}
		d.NextKeyMarker, d.NextVersionIDMarker = encode(p.nextKey), p.nextID
	}
	owner := document.NewOwner(x.owner())
	for _, v := range p.versions {
		if v.DeleteMarker {
			d.Entries = append(d.Entries, document.DeleteMarker{
				Key: encode(string(v.Path)), LastModified: document.Time(v.LastModified),
				VersionID: v.Version, IsLatest: v.latest, Owner: owner,
			})
			continue
		}
		one := document.Version{
			Key: encode(string(v.Path)), LastModified: document.Time(v.LastModified),
			ETag: document.ETag(v.ETag), Size: v.Size, StorageClass: defaultStorageClass,
			VersionID: v.Version, IsLatest: v.latest, Owner: owner,
		}
		if err := x.addChecksum(&one, v.ObjectMeta); err != nil {
			return err
		}
		d.Entries = append(d.Entries, one)
	}
	return x.writeDocument(http.StatusOK, d)
}

// addChecksum adds a version's checksum, unless that takes a request to another server
// per version.
func (x listOps) addChecksum(to *document.Version, meta objectstore.ObjectMeta) error {
	if !x.options.Versioned {
		return nil
	}
	result, err := x.bucket.store.Get(x.r.Context(), meta.Path, &objectstore.GetOptions{Head: true, Version: meta.Version, Extensions: x.extensions()})
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil // the version was forgotten meanwhile
	}
	if err != nil {
		return err
	}
	if c, value, ok := storedChecksum(result.Attributes); ok {
		to.ChecksumAlgorithm, to.ChecksumType = string(c), checksumKindOf(value)
	}
	return nil
}

// collectVersions fills the page: what is left of the key at the marker, and
// then the keys after it.
func (x listOps) collectVersions(l listing, idMarker string, p *versionPage) error {
	if l.limit == 0 {
		return nil
	}
	if idMarker != "" && idMarker != "null" && strings.HasPrefix(l.after, l.prefix) {
		versions, at, err := x.findVersion(l.after, idMarker, l)
		if err != nil {
			return err
		}
		p.add(versions, at+1) // all, if the marker is gone: clients delete one page and ask for the next
	}
	if p.truncated {
		return nil
	}
	keys, err := l.run(x.r.Context(), x.bucket.store)
	if err != nil {
		return err
	}
	for _, e := range keys.entries {
		if p.isFull() {
			p.truncated = true
			return nil
		}
		if e.prefix != "" {
			p.prefixes = append(p.prefixes, e.prefix)
			p.nextKey, p.nextID = e.prefix, ""
			continue
		}
		if p.add(e.versions, 0); p.truncated {
			return nil
		}
	}
	p.truncated = keys.truncated
	return nil
}

// add adds the versions of an object from a position on, as far as there is room.
func (p *versionPage) add(versions []objectstore.ObjectVersion, from int) {
	for i := from; i < len(versions); i++ {
		if p.truncated = p.isFull(); p.truncated {
			return
		}
		p.versions = append(p.versions, objectVersion{versions[i], i == 0})
		p.nextKey, p.nextID = string(versions[i].Path), versions[i].Version
	}
}
