package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/spelling"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
)

// patchRequest says how to change the attributes of several nodes.
type patchRequest struct {
	Seen

	Paths       []string                   `json:"paths" minItems:"1" maxItems:"40000" doc:"The paths of files and directories."`
	Patch       map[string]json.RawMessage `json:"patch,omitempty" doc:"A merge patch (RFC 7396) for each node."`
	Add         map[string][]string        `json:"add,omitempty" doc:"By attribute, the texts to append to its array, unless it has them. A single value becomes the first element."`
	Remove      map[string][]string        `json:"remove,omitempty" doc:"By attribute, the texts to take out of its array. An attribute that loses its last element is removed."`
	AnySpelling bool                       `json:"anySpelling,omitempty" doc:"Remove also takes out the texts that differ in case or accents, and the numbers and booleans that are written so."`
	Expected    map[string]json.RawMessage `json:"expected,omitempty" doc:"The values that these attributes must still have; null for a missing one."`
	Types       map[string]string          `json:"types,omitempty" doc:"By attribute, what its text in patch is read as, or the texts in its array: number, boolean, date, time or localTime. They are spelled as in a typed condition, such as 1250,50 or 31.12.2019."`
	Zone        string                     `json:"zone,omitempty" doc:"The time zone of those texts, such as Europe/Berlin; the default is the server's."`
}

const (
	// codeStaleAttribute says that an attribute has another value than a request expects.
	codeStaleAttribute = "stale_attribute"
	// maxPatchEffort bounds a request's number of paths times the bytes of its other members, and so its time and memory.
	maxPatchEffort = 64 << 20
)

func (h *Handler) addPatchRoutes() {
	huma.Register(h.api, h.withNoContent(h.describeWrite("patch", "/v1/patch", patchRequest{}, "Change the attributes of several files and directories.",
		"One commit changes all of them or none. Other writers' changes of other attributes and elements stay. "+
			"The number of paths times the size of the other members may be 64 MiB.")),
		func(ctx context.Context, in *struct{ Body patchRequest }) (*struct{}, error) {
			claims := in.Body.claims(ctx, tree.NodeOnly, in.Body.Paths...)
			return nil, problemOrNil(h.ifUnchanged(ctx, claims, func(ctx context.Context) error { return h.patchSeveral(ctx, &in.Body) }))
		})
}

func (h *Handler) patchSeveral(ctx context.Context, in *patchRequest) error {
	paths, err := changedPaths(ctx, in.Paths)
	if err := cmp.Or(err, in.check(ctx)); err != nil {
		return err
	}
	now := time.Now() //nolint:forbidigo // "yesterday" is relative to the time of the request
	if err := in.readTyped(now); err != nil {
		return err
	}
	_, err = nodes.RetryBatch(h.currentTree(ctx), func(b *stardust.Batch) error {
		for _, path := range paths {
			patch, err := in.patchFor(grant.From(ctx), b, path)
			if err == nil {
				err = b.Patch(path, patch, nil)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	refused, ok := errors.AsType[*stardust.EditError](err)
	if ok {
		return refused.Err
	}
	return err
}

// arrayNames returns the attributes in Add and Remove, each once.
func (in *patchRequest) arrayNames() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(in.Add)), maps.Keys(in.Remove))
	slices.Sort(names)
	return slices.Compact(names)
}

// check refuses a request that is too large or unclear, or whose outcome would tell of a hidden attribute.
func (in *patchRequest) check(ctx context.Context) error {
	text, err := json.Marshal([]any{in.Patch, in.Add, in.Remove, in.Expected})
	if int64(len(text))*int64(len(in.Paths)) > maxPatchEffort {
		return badRequest("paths: a change of this size needs fewer paths")
	}
	names := in.arrayNames()
	for _, name := range names {
		if in.Patch[name] != nil {
			return badRequest("patch: " + tree.Quote(name) + " is also in add or remove")
		}
	}
	return cmp.Or(err, checkReadable(ctx, slices.AppendSeq(names, maps.Keys(in.Expected))...))
}

// patchFor returns the merge patch for one node, if the node is as expected and the account may make that patch.
func (in *patchRequest) patchFor(g *grant.Grant, b *stardust.Batch, path string) (*stardust.Document, error) {
	all, err := b.Attributes(path)
	if err != nil {
		return nil, err
	}
	present, err := readableAttributes(g, all)
	if err != nil {
		return nil, err
	}
	for name, expected := range in.Expected {
		if !isSameValue(present[name], expected) {
			return nil, newProblem(stardust.StatusConflict, codeStaleAttribute, "the attribute "+tree.Quote(name)+" has changed", http.StatusConflict)
		}
	}
	members := make(map[string]json.RawMessage)
	maps.Copy(members, in.Patch)
	for _, name := range in.arrayNames() {
		edited, isChanged := editElements(valueFromJSON(present[name]), in.Add[name], in.isRemovedFrom(name))
		if isChanged {
			members[name] = dust.AppendJSON(nil, edited)
		}
	}
	text, badMembers := json.Marshal(members)
	patch, err := stardust.Parse(text, stardust.JSON)
	if err := cmp.Or(badMembers, err); err != nil {
		return nil, err
	}
	return permittedPatch(g, present.kind(), patch)
}

// valueFromJSON converts valid JSON. It returns null for an empty text.
func valueFromJSON(text json.RawMessage) dust.Value {
	value, _ := dust.Parse(text, dust.JSON)
	return value
}

// isSameValue compares two JSON texts, whatever the order of their members is. An empty text counts
// as null.
func isSameValue(a, b json.RawMessage) bool {
	decode := func(text json.RawMessage) (value any) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		_ = decoder.Decode(&value) // only an empty text fails
		return value
	}
	return reflect.DeepEqual(decode(a), decode(b))
}

// isRemovedFrom returns the test for the elements that the request takes out of an attribute.
func (in *patchRequest) isRemovedFrom(name string) func(dust.Value) bool {
	plain := func(text string) string { return text }
	if in.AnySpelling {
		plain = spelling.WithoutAccents
	}
	removed := make(map[string]bool)
	for _, text := range in.Remove[name] {
		removed[plain(text)] = true
	}
	return func(element dust.Value) bool {
		text, isText := element.Text()
		if !isText {
			text = string(dust.AppendJSON(nil, element))
		}
		return (isText || in.AnySpelling) && removed[plain(text)]
	}
}

// editElements removes elements from an attribute's array, and appends texts. It returns null if no element remains.
func editElements(value dust.Value, add []string, isRemoved func(dust.Value) bool) (_ dust.Value, isChanged bool) {
	before := value.Items()
	if value.Kind() != dust.Array && value.Kind() != dust.Null {
		before = []dust.Value{value}
	}
	isPresent := make(map[string]bool)
	var after []dust.Value
	for _, item := range before {
		if isRemoved(item) {
			continue
		}
		after = append(after, item)
		if text, isText := item.Text(); isText {
			isPresent[text] = true
		}
	}
	for _, text := range add {
		if !isPresent[text] {
			after = append(after, dust.NewString(text))
		}
		isPresent[text] = true
	}
	if len(after) == 0 {
		return dust.Value{}, len(before) > 0
	}
	return dust.NewArray(after...), !slices.EqualFunc(before, after, dust.Equal)
}
