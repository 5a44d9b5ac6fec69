package stardust

import (
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/request"
	"github.com/stardustdb/stardust/internal/db/tree"
)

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

// Call is [DB.Call] on these operations, which may be of a snapshot or bound to
// a context.
func (v Objects) Call(operation string, request *Document) (*Document, error) {
	return v.call(PluginObjects, operation, request)
}

func (v Objects) call(plugin, operation string, document *Document) (*Document, error) {
	op, err := v.admit("call", plugin, operation)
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
	run := v.operation(operation, r)
	if run == nil {
		return nil, withOp("call", notCalled(operation))
	}
	if r.End(); r.Err() != nil {
		return nil, withOp(op, r.Err())
	}
	return run()
}

// admit makes the checks that come before the request's own: that the database
// is open, that the plugin exists and that it offers the operation. It returns
// the operation's full name.
func (v Objects) admit(kind, plugin, operation string) (op string, err error) {
	op = plugin + "." + operation
	check := v.tree.enabled
	switch operation {
	case "create", "update", "move", "remove", "upload":
		check = v.tree.writable
	}
	if err := check(); err != nil {
		return op, withOp(op, err)
	}
	if plugin != PluginObjects {
		return op, withOp(kind, invalid("plugin: %s is unknown; the only plugin is %s", tree.Quote(plugin), PluginObjects))
	}
	return op, nil
}

func notCalled(operation string) error {
	switch operation {
	case "upload", "open":
		return invalid("operation: %s opens a stream; use Stream rather than Call", tree.Quote(operation))
	}
	return invalid("operation: %s is not an objects operation", tree.Quote(operation))
}

// operation reads an operation's parameters and returns the call to make, or
// nil when there is no such operation.
func (v Objects) operation(name string, r *request.Request) func() (*Document, error) {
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
		return v.Create(document) // an array, or what Create refuses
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

// Stream is [DB.Stream] on these operations, which may be bound to a context.
func (v Objects) Stream(plugin, operation string, request *Document) (*PluginStream, error) {
	return v.stream(plugin, operation, request)
}

func (v Objects) stream(plugin, operation string, document *Document) (*PluginStream, error) {
	op, err := v.admit("stream", plugin, operation)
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
		return nil, withOp("stream", invalid("operation: %s is not an objects stream", tree.Quote(operation)))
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
		return nil, invalid("the request is %v, want an object", v.Kind())
	}
	return request.New("", v), nil
}

// nullDocument is the result of an operation that returns none.
func nullDocument(err error) (*Document, error) {
	if err != nil {
		return nil, err
	}
	return newDocument(dust.Value{}), nil
}
