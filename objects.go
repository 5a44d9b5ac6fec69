package stardust

import (
	"context"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/request"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Objects are the operations of the objects plugin as docs/reference/objects.md defines them:
// they take and return a [Document] where [Tree] has Go values, and behave the same
// otherwise, errors included. A digest is 64 hexadecimal digits in either case;
// anything else is StatusInvalidArgument. An Objects value is cheap to copy; all
// methods may be called concurrently.
type Objects struct{ tree Tree }

// Tree returns the equivalent API that takes and returns Go values instead of documents.
func (v Objects) Tree() Tree { return v.tree }

// WithContext returns a copy of v whose operations are bound to ctx, as [Tree.WithContext] does.
func (v Objects) WithContext(ctx context.Context) Objects {
	return Objects{v.tree.WithContext(ctx)}
}

// Get returns the record of a file or directory: an object with entity, parent,
// revision, name, kind and, for a file, size and digest. See [Tree.Get].
func (v Objects) Get(entity int64) (*Document, error) {
	return recordDocument(v.tree.Get(entity))
}

// Lookup returns the record of a directory's child by name. Entity 0 is the root
// directory. See [Tree.Lookup].
func (v Objects) Lookup(parent int64, name string) (*Document, error) {
	return recordDocument(v.tree.Lookup(parent, name))
}

func recordDocument(r Record, err error) (*Document, error) {
	if err != nil {
		return nil, err
	}
	return newDocument(recordValue(&r)), nil
}

// Children returns an array of the records of a directory's children in name
// order. It keeps them all in memory; for directories of any size use
// [Tree.Children], which has the same errors.
func (v Objects) Children(parent int64) (*Document, error) {
	if err := v.tree.checkObjectsPluginEnabled(); err != nil {
		return nil, withOp(opChildren, err)
	}
	if err := checkParent("parent", parent); err != nil {
		return nil, withOp(opChildren, err)
	}
	var items []dust.Value
	list := func(view *catalog.View) error {
		arena := recordArena{blockSize: 512}
		return view.Children(parent, "", func(n *catalog.Node) bool {
			r := newRecord(n)
			items = append(items, arena.value(&r))
			return true
		})
	}
	err := v.tree.readSingleQuery(list)
	if err == nil && len(items) == 0 {
		// The directory may be empty, missing or a file. Check which, and list again in the same snapshot, since
		// children may have been added meanwhile.
		err = v.tree.read(func(view *catalog.View) error {
			if err := tree.Directory(view, "parent", parent); err != nil {
				return err
			}
			return list(view)
		})
	}
	if err != nil {
		return nil, withOp(opChildren, err)
	}
	return newDocument(dust.NewArray(items...)), nil
}

// Path returns an array of the names from the root to a node. The root's path
// is empty. See [Tree.Path].
func (v Objects) Path(entity int64) (*Document, error) {
	names, err := v.tree.Path(entity)
	return arrayDocument(names, dust.NewString, err)
}

// Files returns an ascending array of the entities of the files that hold a payload. The array is empty if no file
// holds the payload, even if the payload is not published. See [Tree.Files].
func (v Objects) Files(digest string) (*Document, error) {
	d, err := v.parseDigest(opFiles, digest)
	if err != nil {
		return nil, err
	}
	entities, err := v.tree.Files(d)
	return arrayDocument(entities, dust.NewInt, err)
}

func arrayDocument[T any](items []T, value func(T) dust.Value, err error) (*Document, error) {
	if err != nil {
		return nil, err
	}
	values := make([]dust.Value, len(items))
	for i := range items {
		values[i] = value(items[i])
	}
	return newDocument(dust.NewArray(values...)), nil
}

// Manifest returns a published payload's manifest: {digest size chunks}, where
// chunks lists {digest size} in byte order and is left out for an empty
// payload. It holds the whole list in memory; [Tree.Chunks] streams it. See
// [Tree.Manifest].
func (v Objects) Manifest(digest string) (*Document, error) {
	d, err := v.parseDigest(opManifest, digest)
	if err != nil {
		return nil, err
	}
	m, err := v.tree.Manifest(d)
	if err != nil {
		return nil, err
	}
	return newDocument(m.value()), nil
}

// Create creates files and directories in one commit, in order, and returns an
// array of their records. The document is an array of at most MaxNodes nodes.
// Each has a name, and parent (an entity, 0 by default) or under (the one-based
// position of an earlier directory of the array). A file also has digest
// {#sha256 hex}, which must be published. See [Tree.Create].
func (v Objects) Create(nodes *Document) (*Document, error) {
	if err := v.tree.checkWritable(); err != nil {
		return nil, withOp(opCreate, err)
	}
	value, err := nodes.value()
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	parsed, err := parseNodes(value)
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	made, err := v.tree.Create(parsed...)
	return arrayDocument(made, func(r Record) dust.Value { return recordValue(&r) }, err)
}

// parseNodes converts the array that [Objects.Create] takes to NewNode values.
func parseNodes(v dust.Value) ([]NewNode, error) {
	items := v.Items()
	if v.Kind() != dust.Array {
		return nil, invalidArgumentError("nodes: %v, want an array", v.Kind())
	}
	if err := checkNodeCount(len(items)); err != nil {
		return nil, err
	}
	nodes := make([]NewNode, len(items))
	for i, item := range items {
		n, err := parseNode(fmt.Sprintf("nodes[%d]", i), item)
		if err != nil {
			return nil, err
		}
		nodes[i] = n
	}
	return nodes, nil
}

// parseNode converts one element of a Create request. label, such as "nodes[2]", names the element in errors.
func parseNode(label string, v dust.Value) (n NewNode, err error) {
	if v.Kind() != dust.Object {
		return n, invalidArgumentError("%s: %v, want an object", label, v.Kind())
	}
	r := request.New(label, v)
	n.Name = r.NeedText("name")
	if d, ok := r.Digest("digest", false); ok {
		n.Digest = &d
	}
	parent, hasParent := r.Integer("parent")
	under, hasUnder := r.Integer("under")
	r.End()
	switch {
	case r.Err() != nil:
	case hasParent && hasUnder:
		r.Fail("under: conflicts with parent; give only one")
	case hasUnder && (under < 1 || under > MaxNodes):
		r.Fail("under: %d is not the position of an earlier node; the first is 1", under)
	}
	n.Parent, n.Under = parent, int(under)
	return n, r.Err()
}

// Update points a file at another published payload and returns its record. See
// [Tree.Update].
func (v Objects) Update(entity int64, digest string, expectedRevision int64) (*Document, error) {
	d, err := v.parseDigestForWrite(opUpdate, digest)
	if err != nil {
		return nil, err
	}
	return recordDocument(v.tree.Update(entity, d, expectedRevision))
}

// Move renames or moves a node and returns its record. See [Tree.Move].
func (v Objects) Move(entity int64, parent int64, name string, expectedRevision int64, replace bool) (*Document, error) {
	return recordDocument(v.tree.Move(entity, parent, name, expectedRevision, replace))
}

// Remove removes a file or an empty directory. See [Tree.Remove].
func (v Objects) Remove(entity int64, expectedRevision int64) error {
	return v.tree.Remove(entity, expectedRevision)
}

// Upload opens a stream that writes one payload; see [PluginStream] and
// [Tree.Upload].
func (v Objects) Upload() (*PluginStream, error) { return v.tree.upload() }

// Open opens a stream that reads a published payload; see [PluginStream] and
// [Tree.Open].
func (v Objects) Open(digest string) (*PluginStream, error) {
	d, err := v.parseDigest(opOpen, digest)
	if err != nil {
		return nil, err
	}
	return v.tree.open(d)
}

// History returns an array of an entity's versions, the oldest first: each is
// a record, with until (the revision that ended it) and removed (true) where
// they apply. See [Tree.History].
func (v Objects) History(entity int64) (*Document, error) {
	versions, err := v.tree.History(entity)
	return arrayDocument(versions, func(old Version) dust.Value { return old.value() }, err)
}

// parseDigest checks that the objects plugin is usable, and parses the digest argument of the operation op.
func (v Objects) parseDigest(op, text string) (Digest, error) {
	if err := v.tree.checkObjectsPluginEnabled(); err != nil {
		return Digest{}, withOp(op, err)
	}
	d, err := digest.Parse(text)
	return d, withOp(op, err)
}

// parseDigestForWrite is like parseDigest, but first checks that the tree is writable.
func (v Objects) parseDigestForWrite(op, text string) (Digest, error) {
	if err := v.tree.checkWritable(); err != nil {
		return Digest{}, withOp(op, err)
	}
	return v.parseDigest(op, text)
}

// PluginObjects is the name of the objects plugin in Call and Stream.
const PluginObjects = "objects"

// Call runs an operation of a plugin by name (see docs/reference/objects.md), for callers that
// have requests as documents, such as other languages or a server. The request's
// members are the operation's parameters in lowerCamelCase, such as {entity 1
// expectedRevision 2}; for create it is {nodes [...]} or the array itself. Digests may
// be hexadecimal text or {#sha256 hex}. Optional members are expectedRevision (0),
// replace (false), and the parent of lookup and children (0). remove returns null.
//
// It returns StatusInvalidArgument for an unknown plugin or operation, and for
// a missing, unknown or wrong member, which the message names, and whatever the
// operation returns.
func (db *DB) Call(plugin, operation string, request *Document) (*Document, error) {
	return db.Objects().call(plugin, operation, request)
}

// Call runs an operation of the objects plugin by name, like [DB.Call], but with v's snapshot and context.
func (v Objects) Call(operation string, request *Document) (*Document, error) {
	return v.call(PluginObjects, operation, request)
}

func (v Objects) call(plugin, operation string, document *Document) (*Document, error) {
	op, err := v.checkOperation("call", plugin, operation)
	if err != nil {
		return nil, err
	}
	if operation == "create" {
		return v.callCreate(document)
	}
	r, err := newRequest(document)
	if err != nil {
		return nil, withOp(op, err)
	}
	run := v.parseOperation(operation, r)
	if run == nil {
		return nil, withOp("call", errNotCallable(operation))
	}
	if r.End(); r.Err() != nil {
		return nil, withOp(op, r.Err())
	}
	return run()
}

// checkOperation makes the checks that precede parsing a request: the database is open, the plugin exists and is
// enabled, and the tree is writable if the operation writes. kind is "call" or "stream". It returns the operation's
// full name, such as "objects.get".
func (v Objects) checkOperation(kind, plugin, operation string) (op string, err error) {
	op = plugin + "." + operation
	check := v.tree.checkObjectsPluginEnabled
	switch operation {
	case "create", "update", "move", "remove", "upload":
		check = v.tree.checkWritable
	}
	if err := check(); err != nil {
		return op, withOp(op, err)
	}
	if plugin != PluginObjects {
		return op, withOp(kind, invalidArgumentError("plugin: %s is unknown; the only plugin is %s", tree.Quote(plugin), PluginObjects))
	}
	return op, nil
}

// errNotCallable returns the error for an operation that Call cannot run: a stream operation or an unknown one.
func errNotCallable(operation string) error {
	switch operation {
	case "upload", "open":
		return invalidArgumentError("operation: %s opens a stream; use Stream rather than Call", tree.Quote(operation))
	}
	return invalidArgumentError("operation: %s is not an objects operation", tree.Quote(operation))
}

// parseOperation reads an operation's parameters from r, and returns a function that runs the operation. It returns
// nil if there is no such operation.
func (v Objects) parseOperation(name string, r *request.Request) func() (*Document, error) {
	switch name {
	case "get":
		entity := r.NeedInteger("entity")
		return func() (*Document, error) { return v.Get(entity) }
	case "lookup":
		parent, _ := r.Integer("parent")
		child := r.NeedText("name")
		return func() (*Document, error) { return v.Lookup(parent, child) }
	case "children":
		parent, _ := r.Integer("parent")
		return func() (*Document, error) { return v.Children(parent) }
	case "path":
		entity := r.NeedInteger("entity")
		return func() (*Document, error) { return v.Path(entity) }
	case "files":
		digest := r.NeedDigest("digest")
		return func() (*Document, error) { return v.Files(digest.String()) }
	case "manifest":
		digest := r.NeedDigest("digest")
		return func() (*Document, error) { return v.Manifest(digest.String()) }
	case "update":
		entity, digest := r.NeedInteger("entity"), r.NeedDigest("digest")
		revision, _ := r.Integer("expectedRevision")
		return func() (*Document, error) { return v.Update(entity, digest.String(), revision) }
	case "move":
		entity, parent, child := r.NeedInteger("entity"), r.NeedInteger("parent"), r.NeedText("name")
		revision, _ := r.Integer("expectedRevision")
		replace, _ := r.Boolean("replace")
		return func() (*Document, error) { return v.Move(entity, parent, child, revision, replace) }
	case "remove":
		entity := r.NeedInteger("entity")
		revision, _ := r.Integer("expectedRevision")
		return func() (*Document, error) { return nullDocument(v.Remove(entity, revision)) }
	}
	return nil
}

func (v Objects) callCreate(document *Document) (*Document, error) {
	value, err := document.value()
	if err != nil {
		return nil, withOp(opCreate, err)
	}
	if value.Kind() != dust.Object {
		return v.Create(document) // the bare array form; Create rejects any other kind
	}
	r := request.New("", value)
	nodes, _ := r.Need("nodes")
	if r.End(); r.Err() != nil {
		return nil, withOp(opCreate, r.Err())
	}
	return v.Create(newDocument(nodes))
}

// Stream opens a stream of a plugin by name: upload,
// whose request is empty or nil, or open, whose request is {digest ...}. Its
// errors are like those of [DB.Call].
func (db *DB) Stream(plugin, operation string, request *Document) (*PluginStream, error) {
	return db.Objects().stream(plugin, operation, request)
}

// Stream opens a plugin's stream by name, like [DB.Stream], but with v's snapshot and context.
func (v Objects) Stream(plugin, operation string, request *Document) (*PluginStream, error) {
	return v.stream(plugin, operation, request)
}

func (v Objects) stream(plugin, operation string, document *Document) (*PluginStream, error) {
	op, err := v.checkOperation("stream", plugin, operation)
	if err != nil {
		return nil, err
	}
	r := new(request.Request)
	if document != nil {
		if r, err = newRequest(document); err != nil {
			return nil, withOp(op, err)
		}
	}
	var run func() (*PluginStream, error)
	switch operation {
	case "upload":
		run = v.Upload
	case "open":
		digest := r.NeedDigest("digest")
		run = func() (*PluginStream, error) { return v.tree.open(digest) }
	default:
		return nil, withOp("stream", invalidArgumentError("operation: %s is not an objects stream", tree.Quote(operation)))
	}
	if r.End(); r.Err() != nil {
		return nil, withOp(op, r.Err())
	}
	return run()
}

func newRequest(document *Document) (*request.Request, error) {
	v, err := document.value()
	if err != nil {
		return nil, err
	}
	if v.Kind() != dust.Object {
		return nil, invalidArgumentError("the request is %v, want an object", v.Kind())
	}
	return request.New("", v), nil
}

// nullDocument returns a document with the value null, as the result of an operation that has no result. If err is
// not nil, it returns err instead.
func nullDocument(err error) (*Document, error) {
	if err != nil {
		return nil, err
	}
	return newDocument(dust.Value{}), nil
}
