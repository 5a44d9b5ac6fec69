package documents

import (
	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/request"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// PluginObjects is the name of the objects plugin in Call and Stream.
const PluginObjects = "objects"

// Call runs an operation of a plugin by name (see docs/reference/objects.md). The request's
// members are the operation's parameters in lowerCamelCase, such as {entity 1
// expectedRevision 2}; for create it is {nodes [...]} or the array itself. Digests may
// be hexadecimal text or {#sha256 hex}. Optional members are expectedRevision (0),
// replace (false), and the parent of lookup and children (0). remove returns null.
//
// It returns StatusInvalidArgument for an unknown plugin or operation, and for
// a missing, unknown or wrong member, which the message names, and whatever the
// operation returns.
func Call(v stardust.Objects, plugin, operation string, document *stardust.Document) (*stardust.Document, error) {
	op, err := checkOperation(v, "call", plugin, operation)
	if err != nil {
		return nil, err
	}
	if operation == "create" {
		return callCreate(v, document)
	}
	r, err := (*core.Document)(document).Request()
	if err != nil {
		return nil, core.WithOp(op, err)
	}
	run := parseOperation(v, operation, r)
	if run == nil {
		return nil, core.WithOp("call", errNotCallable(operation))
	}
	if r.End(); r.Err() != nil {
		return nil, core.WithOp(op, r.Err())
	}
	return run()
}

// checkOperation makes the checks that precede parsing a request: the database is open, the plugin exists and is
// enabled, and the tree is writable if the operation writes. kind is "call" or "stream". It returns the operation's
// full name, such as "objects.get".
func checkOperation(v stardust.Objects, kind, plugin, operation string) (op string, err error) {
	op = plugin + "." + operation
	check := core.Tree(stardust.Tree(v)).CheckReadable
	switch operation {
	case "create", "update", "move", "remove", "upload":
		check = core.Tree(stardust.Tree(v)).CheckWritable
	}
	if err := check(); err != nil {
		return op, core.WithOp(op, err)
	}
	if plugin != PluginObjects {
		return op, core.WithOp(kind, core.InvalidArgument("plugin: %s is unknown; the only plugin is %s", tree.Quote(plugin), PluginObjects))
	}
	return op, nil
}

// errNotCallable returns the error for an operation that Call cannot run: a stream operation or an unknown one.
func errNotCallable(operation string) error {
	switch operation {
	case "upload", "open":
		return core.InvalidArgument("operation: %s opens a stream; use Stream rather than Call", tree.Quote(operation))
	}
	return core.InvalidArgument("operation: %s is not an objects operation", tree.Quote(operation))
}

// parseOperation reads an operation's parameters from r, and returns a function that runs the operation. It returns
// nil if there is no such operation.
func parseOperation(v stardust.Objects, name string, r *request.Request) func() (*stardust.Document, error) {
	switch name {
	case "get":
		entity := r.NeedInteger("entity")
		return func() (*stardust.Document, error) { return v.Get(entity) }
	case "lookup":
		parent, _ := r.Integer("parent")
		child := r.NeedText("name")
		return func() (*stardust.Document, error) { return v.Lookup(parent, child) }
	case "children":
		parent, _ := r.Integer("parent")
		return func() (*stardust.Document, error) { return v.Children(parent) }
	case "path":
		entity := r.NeedInteger("entity")
		return func() (*stardust.Document, error) { return v.Path(entity) }
	case "files":
		digest := r.NeedDigest("digest")
		return func() (*stardust.Document, error) { return v.Files(digest.String()) }
	case "manifest":
		digest := r.NeedDigest("digest")
		return func() (*stardust.Document, error) { return v.Manifest(digest.String()) }
	case "update":
		entity, digest := r.NeedInteger("entity"), r.NeedDigest("digest")
		revision, _ := r.Integer("expectedRevision")
		return func() (*stardust.Document, error) { return v.Update(entity, digest.String(), revision) }
	case "move":
		entity, parent, child := r.NeedInteger("entity"), r.NeedInteger("parent"), r.NeedText("name")
		revision, _ := r.Integer("expectedRevision")
		replace, _ := r.Boolean("replace")
		return func() (*stardust.Document, error) { return v.Move(entity, parent, child, revision, replace) }
	case "remove":
		entity := r.NeedInteger("entity")
		revision, _ := r.Integer("expectedRevision")
		return func() (*stardust.Document, error) { return nullDocument(v.Remove(entity, revision)) }
	}
	return nil
}

func callCreate(v stardust.Objects, document *stardust.Document) (*stardust.Document, error) {
	value, err := (*core.Document)(document).Value()
	if err != nil {
		return nil, core.WithOp(core.OpCreate, err)
	}
	if value.Kind() != dust.Object {
		return v.Create(document) // the bare array form; Create rejects any other kind
	}
	r := request.New("", value)
	nodes, _ := r.Need("nodes")
	if r.End(); r.Err() != nil {
		return nil, core.WithOp(core.OpCreate, r.Err())
	}
	return v.Create(New(nodes))
}

// Stream opens a stream of a plugin by name: upload, whose request is empty or nil, or open, whose request is
// {digest ...}. Its errors are like those of [Call].
func Stream(v stardust.Objects, plugin, operation string, document *stardust.Document) (*stardust.PluginStream, error) {
	op, err := checkOperation(v, "stream", plugin, operation)
	if err != nil {
		return nil, err
	}
	r := new(request.Request)
	if document != nil {
		if r, err = (*core.Document)(document).Request(); err != nil {
			return nil, core.WithOp(op, err)
		}
	}
	var run func() (*stardust.PluginStream, error)
	switch operation {
	case "upload":
		run = v.Upload
	case "open":
		digest := r.NeedDigest("digest")
		run = func() (*stardust.PluginStream, error) { return v.Open(digest.String()) }
	default:
		return nil, core.WithOp("stream", core.InvalidArgument("operation: %s is not an objects stream", tree.Quote(operation)))
	}
	if r.End(); r.Err() != nil {
		return nil, core.WithOp(op, r.Err())
	}
	return run()
}

// nullDocument returns a document with the value null, as the result of an operation that has no result. If err is
// not nil, it returns err instead.
func nullDocument(err error) (*stardust.Document, error) {
	if err != nil {
		return nil, err
	}
	return New(dust.Value{}), nil
}

// Root returns the value of a document, or an error of StatusClosed.
func Root(d *stardust.Document) (dust.Value, error) {
	v, err := (*core.Document)(d).Value()
	return v, core.WithOp("document.root", err)
}

// New wraps a value in a document without copying it.
func New(v dust.Value) *stardust.Document { return (*stardust.Document)(core.NewDocument(v)) }
