package mirror_test

import (
	"context"
	"iter"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// call is one call that reached the remote.
type call struct {
	op      string
	path    objectstore.Path
	options objectstore.GetOptions
}

// hookStore is a memory store that records calls and lets a test hold them up,
// fail them and change the bodies that are read.
type hookStore struct {
	listed func() // runs for every object listed; may be nil
	// anyETag ignores If-Match, for tests whose body hook changes the ETag.
	anyETag bool
	*memory.Store

	mu    sync.Mutex
	calls []call
	hook  func(ctx context.Context, c call) error
	body  func(c call, result *objectstore.GetResult)
}

func newHookStore() *hookStore { return &hookStore{Store: memory.New(nil)} }

func (h *hookStore) before(ctx context.Context, c call) error {
	h.mu.Lock()
	h.calls = append(h.calls, c)
	hook := h.hook
	h.mu.Unlock()
	if hook == nil {
		return nil
	}
	if err := hook(ctx, c); err != nil {
		return &objectstore.Error{Op: c.op, Store: h.String(), Path: string(c.path), Err: err}
	}
	return nil
}

func (h *hookStore) setHook(hook func(ctx context.Context, c call) error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hook = hook
}

// count returns the number of calls of op, restricted to path if it is not empty.
func (h *hookStore) count(op string, path objectstore.Path) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := 0
	for _, c := range h.calls {
		if c.op == op && (path == "" || c.path == path) {
			n++
		}
	}
	return n
}

func (h *hookStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	c := call{op: "get", path: path}
	if options != nil {
		c.options = *options
	}
	if c.options.Head {
		c.op = "head"
	}
	if err := h.before(ctx, c); err != nil {
		return nil, err
	}
	if h.anyETag {
		c.options.IfMatch = ""
	}
	result, err := h.Store.Get(ctx, path, &c.options)
	if err == nil && h.body != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.body(c, result)
	}
	return result, err
}

func (h *hookStore) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if err := h.before(ctx, call{op: "put", path: path}); err != nil {
		return nil, err
	}
	return h.Store.Put(ctx, path, body, options)
}

func (h *hookStore) Delete(ctx context.Context, path objectstore.Path) error {
	if err := h.before(ctx, call{op: "delete", path: path}); err != nil {
		return err
	}
	return h.Store.Delete(ctx, path)
}

func (h *hookStore) Copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	if err := h.before(ctx, call{op: "copy", path: from}); err != nil {
		return err
	}
	return h.Store.Copy(ctx, from, to, options)
}

func (h *hookStore) Rename(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	if err := h.before(ctx, call{op: "rename", path: from}); err != nil {
		return err
	}
	return h.Store.Rename(ctx, from, to, options)
}

func (h *hookStore) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if err := h.before(ctx, call{op: "list", path: objectstore.Path(options.Prefix)}); err != nil {
			yield(objectstore.ObjectMeta{}, err)
			return
		}
		for object, err := range h.Store.List(ctx, options) {
			if h.listed != nil {
				h.listed()
			}
			if !yield(object, err) {
				return
			}
		}
	}
}

func (h *hookStore) ListWithDelimiter(ctx context.Context, options *objectstore.ListOptions) (*objectstore.ListResult, error) {
	if err := h.before(ctx, call{op: "list", path: objectstore.Path(options.Prefix)}); err != nil {
		return nil, err
	}
	return h.Store.ListWithDelimiter(ctx, options)
}

func (h *hookStore) PutMultipart(ctx context.Context, path objectstore.Path, options *objectstore.MultipartOptions) (objectstore.Upload, error) {
	return objectstore.NewUpload(ctx, h, path, options)
}

func (h *hookStore) UploadPart(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body) (objectstore.Part, error) {
	if err := h.before(ctx, call{op: "upload part", path: path}); err != nil {
		return objectstore.Part{}, err
	}
	return h.Store.UploadPart(ctx, path, id, number, body)
}

func (h *hookStore) CompleteMultipart(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	if err := h.before(ctx, call{op: "complete", path: path}); err != nil {
		return nil, err
	}
	return h.Store.CompleteMultipart(ctx, path, id, parts, options)
}

func (h *hookStore) AbortMultipart(ctx context.Context, path objectstore.Path, id string) error {
	if err := h.before(ctx, call{op: "abort", path: path}); err != nil {
		return err
	}
	return h.Store.AbortMultipart(ctx, path, id)
}
