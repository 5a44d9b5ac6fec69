package stardust

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/request"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// MaxAttributesSize is the maximum total size in bytes of the attributes written to one
// entity: names and values, as compact JSON.
const MaxAttributesSize = tree.MaxAttributesSize

// Attributes returns an entity's attributes as an object, in name order. The object has the built-in attributes
// (stardust/object/parent, /name and, for a file, /digest) and the attributes written by [DB.Patch]. It works
// without the objects plugin.
//
// It returns StatusInvalidArgument when the entity is not a user entity,
// StatusNotFound when it does not exist, and StatusEvaluationFailed when
// stored metadata is damaged.
func (db *DB) Attributes(entity int64) (*Document, error) {
	const op = "attributes"
	if err := checkEntity("entity", entity); err != nil {
		return nil, withOp(op, err)
	}
	var document *Document
	err := db.viewLatest(context.Background(), true, func(v *catalog.View) (err error) {
		document, err = attributesAt(v, commit.Target{Entity: entity})
		return err
	})
	return document, withOp(op, err)
}

// Attributes returns the attributes of a file or directory as of the tree's revision, so a snapshot returns past
// values. The result and the errors are as for [DB.Attributes].
func (v Tree) Attributes(entity int64) (*Document, error) {
	if err := checkEntity("entity", entity); err != nil {
		return nil, withOp(opAttributes, err)
	}
	return v.attributesAt(commit.Target{Entity: entity})
}

// PathAttributes returns the attributes of the node at a path. It resolves the path and reads the attributes at one
// revision. It returns the errors of [Tree.Attributes] and [Tree.Stat], and StatusInvalidArgument for the root.
func (v Tree) PathAttributes(path string) (*Document, error) {
	at, err := nonRootTarget(path, 0, "asked for attributes")
	if err != nil {
		return nil, withOp(opAttributes, err)
	}
	return v.attributesAt(at)
}

func (v Tree) attributesAt(at commit.Target) (document *Document, err error) {
	err = v.read(func(view *catalog.View) (err error) {
		document, err = attributesAt(view, at)
		return err
	})
	return document, withOp(opAttributes, err)
}

func attributesAt(view *catalog.View, at commit.Target) (*Document, error) {
	n, err := at.Node(view)
	if err != nil {
		return nil, err
	}
	written, err := tree.Attributes(view, n.Entity)
	if err != nil {
		return nil, err
	}
	return newDocument(attributesAsObject(&n, written)), nil
}

// attributesAsObject returns an object with a node's built-in attributes and its user-written attributes, in name
// order.
func attributesAsObject(n *catalog.Node, written []dust.Member) dust.Value {
	var own []dust.Member
	if n.File {
		own = append(own, dust.Member{Name: catalog.AttributeDigest, Value: digestToValue(n.Digest)})
	}
	own = append(own,
		dust.Member{Name: catalog.AttributeName, Value: dust.NewString(n.Name)},
		dust.Member{Name: catalog.AttributeParent, Value: dust.NewInt(n.Parent)})
	at := slices.IndexFunc(written, func(m dust.Member) bool { return m.Name > catalog.AttributeParent })
	if at < 0 {
		at = len(written)
	}
	return dust.NewObject(slices.Concat(written[:at], own, written[at:])...)
}

// Patch applies a merge patch (RFC 7396) to an entity's attributes in one
// commit and returns all of them: null removes a member, objects merge,
// anything else replaces. Of the reserved attributes only
// stardust/object/digest may be written, on a file, and names a published
// payload. A patch that changes nothing keeps the revision. The result shows the
// entity as this commit left it.
//
// The result of [DB.Attributes] may be amended and written back: a patch that has
// both the name and the parent changes neither of those, nor the content.
//
// An attribute's name has 1 to 4096 bytes of UTF-8 and does not begin with
// "stardust/". All of an entity's attributes together are at most
// MaxAttributesSize.
//
// It returns StatusUnavailable with CodePluginRequired when the patch writes
// stardust/object/digest and the database does not enable objects;
// StatusInvalidArgument when the patch is malformed, too large, names a reserved
// attribute, or expectedRevision is negative, and when it gives a directory a
// payload; StatusNotFound when the entity
// does not exist or the digest is not published; StatusConflict when
// expectedRevision is stale (zero skips the check) or the database holds writes.
func (db *DB) Patch(entity int64, patch *Document, expectedRevision int64) (*Document, error) {
	return db.PatchContext(context.Background(), entity, patch, expectedRevision)
}

// PatchContext is [DB.Patch] with a context. It returns StatusCanceled if ctx ends before the commit.
func (db *DB) PatchContext(ctx context.Context, entity int64, patch *Document, expectedRevision int64) (*Document, error) {
	edit := commit.Edit{At: commit.Target{Entity: entity}, Expected: expectedRevision}
	return db.Tree().WithContext(ctx).patch(edit, checkWriteArguments(entity, expectedRevision), patch)
}

// PatchOptions are the options of [Tree.Patch]. A nil pointer means the zero value.
type PatchOptions struct {
	// ExpectedRevision and ExpectedEntity refuse the patch unless the node has this revision and is this entity.
	// Zero skips a check. ExpectedEntity requires ExpectedRevision; see [PutOptions].
	ExpectedRevision, ExpectedEntity int64
}

// Patch applies a merge patch to the attributes of the node at a path, as [DB.Patch] does for an entity. The path
// is resolved inside the commit. It returns the errors of DB.Patch and [Tree.Stat].
func (v Tree) Patch(path string, patch *Document, options *PatchOptions) (*Document, error) {
	if err := v.checkWritable(); err != nil {
		return nil, withOp(opPatch, err)
	}
	o := orZero(options)
	at, err := nonRootTarget(path, o.ExpectedRevision, "patched")
	if o.ExpectedEntity != 0 && o.ExpectedRevision == 0 {
		err = errEntityWithoutRevision()
	}
	return v.patch(commit.Edit{At: at, Expected: o.ExpectedRevision, ExpectedEntity: o.ExpectedEntity}, err, patch)
}

// patch commits a merge patch. edit supplies the target node and the expected revision and entity. argumentErr is
// the error, if any, that the caller found when it validated those arguments.
func (v Tree) patch(edit commit.Edit, argumentErr error, patch *Document) (*Document, error) {
	_, closed := patch.value()
	changes, err := v.db.patchToChanges(patch)
	if err := cmp.Or(closed, argumentErr, err, v.db.checkWritable()); err != nil {
		return nil, withOp(opPatch, err)
	}
	edit.Verb, edit.Changes = commit.Patch, changes
	change := changeOf(edit)
	change.Describe = true
	r, err := v.apply(change)
	var written []dust.Member
	for _, name := range slices.Sorted(maps.Keys(r.Attributes)) {
		value, bad := dust.Parse(r.Attributes[name], dust.JSON)
		written, err = append(written, dust.Member{Name: name, Value: value}), cmp.Or(err, bad)
	}
	if err != nil {
		return nil, singleEditError(opPatch, err)
	}
	return newDocument(attributesAsObject(&r.Nodes[0], written)), nil
}

// patchToChanges converts a merge patch document to a list of attribute changes.
func (db *DB) patchToChanges(patch *Document) ([]commit.Change, error) {
	value, err := patch.value()
	if err != nil {
		return nil, err
	}
	if value.Kind() != dust.Object {
		return nil, invalidArgumentError("the patch is %v, want an object", value.Kind())
	}
	members := value.Members()
	if tree.IsWrittenBack(value.Member) { // the digest that was read would undo a later write of the content
		members = slices.DeleteFunc(slices.Clone(members), func(m dust.Member) bool {
			return attributes.IsBuiltIn(m.Name) || m.Name == attributes.NameETag
		})
	}
	return db.patchMembersToChanges(members)
}

// patchMembersToChanges converts the members of a patch to attribute changes. It rejects attributes that a patch may
// not write.
func (db *DB) patchMembersToChanges(members []dust.Member) ([]commit.Change, error) {
	changes := make([]commit.Change, len(members))
	for i, m := range members {
		c := commit.Change{Name: m.Name, Value: m.Value}
		var err error
		switch {
		case m.Name != catalog.AttributeDigest:
			err = tree.CheckAttribute(m.Name)
		case db.options.Plugins.Objects == nil:
			err = &Error{
				Status: StatusUnavailable, Code: CodePluginRequired,
				Message: m.Name + ": the database does not enable objects; open it with Options.Plugins.Objects set, or as a document plugins {objects {}}",
			}
		default:
			if c.Digest, err = request.DigestOf(m.Value, true); err != nil {
				err = tree.Within(m.Name, err)
			}
		}
		if err != nil {
			return nil, err
		}
		changes[i] = c
	}
	return changes, nil
}

// attributesToChanges converts [PutOptions.Attributes] or [NewNode.Attributes] to attribute changes. given may be
// nil. file is the call's File option, which conflicts with an explicit stardust/file attribute.
func (db *DB) attributesToChanges(given *Document, file *FileAttributes) ([]commit.Change, error) {
	if given == nil {
		return nil, nil
	}
	value, err := given.value()
	if err != nil {
		return nil, err
	}
	if value.Kind() != dust.Object {
		return nil, invalidArgumentError("Attributes: %v, want an object", value.Kind())
	}
	if tree.IsWrittenBack(value.Member) {
		value, err = attributesForNewContent(value, file != nil)
		if err != nil {
			return nil, err
		}
	}
	for _, m := range value.Members() {
		switch {
		case m.Name == catalog.AttributeDigest:
			return nil, invalidArgumentError("Attributes: %s is set by the call itself", m.Name)
		case m.Name == attributes.NameFile && file != nil:
			return nil, invalidArgumentError("Attributes: %s conflicts with File; give only one", m.Name)
		}
	}
	changes, err := db.patchMembersToChanges(value.Members())
	if err != nil {
		return nil, tree.Within("Attributes", err)
	}
	return changes, nil
}

// attributesForNewContent returns the part of a read's result that a write of new content can take over. setsFile is
// true if the write has file metadata of its own.
func attributesForNewContent(read dust.Value, setsFile bool) (dust.Value, error) {
	all := make(attributes.Set)
	for _, m := range read.Members() {
		all[m.Name] = dust.AppendJSON(nil, m.Value)
	}
	if setsFile {
		delete(all, attributes.NameFile)
	}
	return dust.Parse(all.ForNewContent().JSON(), dust.JSON)
}

// AttributesToCopy returns the attributes to give to a copy of a node, for use as [PutOptions.Attributes] or
// [NewNode.Attributes]. The result has every attribute that was written to the node, except S3 bucket settings. It
// has null for each standard attribute (see docs/reference/attributes.md) that the node lacks.
//
// If linked is true, the copy also joins the node's group of hard links, which is right when a node is restored to
// its own path. The root has no attributes. The errors are those of [Tree.Attributes].
func (v Tree) AttributesToCopy(entity int64, linked bool) (*Document, error) {
	var members []dust.Member
	err := checkParent("entity", entity)
	if err == nil && entity != catalog.Root {
		err = v.read(func(view *catalog.View) (err error) {
			members, err = tree.AttributesToCopy(view, entity, linked)
			return err
		})
	}
	if err != nil {
		return nil, withOp(opAttributes, err)
	}
	return newDocument(dust.NewObject(members...)), nil
}

// FileAttributes are the file system metadata of a file or directory, other than its
// name and content. An import stores them in the attribute stardust/file; see
// docs/reference/attributes.md.
type FileAttributes struct {
	HasMode bool
	Mode    fs.FileMode // permissions, with setuid, setgid and sticky; valid only if HasMode is set
	ModTime time.Time   // zero when not known
	// Symlink reports that the file is a symbolic link. The file's content is then the link's target.
	Symlink bool
	// Owner is nil if no owner is stored.
	Owner *FileOwner
	// Xattrs maps the names of extended attributes to their values. It is nil if none are stored.
	Xattrs map[string][]byte
	// Sparse reports that the original file was sparse (had holes).
	Sparse bool
}

// FileOwner identifies the user and group that own a file. User and Group are empty if the names are not known.
type FileOwner struct {
	UID, GID    uint32
	User, Group string
}

// encode returns the value of the attribute stardust/file (nil if empty), and the set of that attribute's members
// that the value replaces.
func (a *FileAttributes) encode() ([]byte, attributes.Members, error) {
	return a.encodeWithHardLink(nil)
}

// encodeWithHardLink is like encode, but also encodes link, the hard link identifier from [PutOptions.HardLink], if not
// nil.
func (a *FileAttributes) encodeWithHardLink(link *string) ([]byte, attributes.Members, error) {
	if a == nil {
		return nil, 0, nil
	}
	covered := attributes.Basic
	f := attributes.File{MTime: a.ModTime, Owner: (*attributes.Owner)(a.Owner), Xattrs: a.Xattrs, Sparse: a.Sparse}
	if a.Xattrs != nil {
		covered |= attributes.MemberXattrs
	}
	if link != nil {
		f.Link = *link
		covered |= attributes.MemberLink
	}
	if a.HasMode {
		f.SetMode(a.Mode)
	}
	if a.Symlink {
		f.Type = attributes.Symlink
	}
	text, err := f.Encode()
	return text, covered, err
}

// FileAttributes returns the stored metadata of a file or directory. It returns the
// zero value if there is none, for the root, and if the attribute has an unexpected
// form.
func (v Tree) FileAttributes(entity int64) (FileAttributes, error) {
	f, err := v.fileAttributes(entity)
	if err != nil {
		return FileAttributes{}, withOp(opAttributes, err)
	}
	return newFileAttributes(&f), nil
}

func newFileAttributes(f *attributes.File) FileAttributes {
	return FileAttributes{
		HasMode: f.HasMode, Mode: f.FileMode(), ModTime: f.MTime,
		Symlink: f.Type == attributes.Symlink, Sparse: f.Sparse,
		Owner: (*FileOwner)(f.Owner), Xattrs: f.Xattrs,
	}
}

func (v Tree) fileAttributes(entity int64) (f attributes.File, err error) {
	if entity == catalog.Root {
		return f, nil
	}
	err = v.readSingleQuery(func(view *catalog.View) (err error) {
		f, err = tree.StoredFile(view, entity)
		return err
	})
	return f, err
}
