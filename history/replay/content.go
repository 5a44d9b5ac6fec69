package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
)

// upload publishes the content that the target lacks.
func (s *step) upload(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelWrites / 4) // each has buffers of 4 MiB
	seen := make(map[stardust.Digest]bool)
	for _, c := range s.changes {
		needed := c.rewritten() || c.after != nil && c.after.Kind == stardust.KindFile && c.now == nil
		if needed && !seen[c.after.Digest] && ctx.Err() == nil {
			seen[c.after.Digest] = true
			group.Go(func() error { return s.copyPayload(c.after.Digest) })
		}
	}
	return group.Wait()
}

func (s *step) copyPayload(digest stardust.Digest) error {
	if _, err := s.target.Manifest(digest); !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	reader, err := s.after.Open(digest)
	if err != nil {
		return err
	}
	defer reader.Close()
	upload, err := s.target.Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err = upload.ReadFrom(reader); err == nil {
		_, err = upload.Finish()
	}
	return err
}

// update gives the nodes that the target had their new content and attributes.
func (s *step) update(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(parallelWrites)
	for _, c := range s.changes {
		if c.after != nil && c.now != nil && !c.made {
			group.Go(func() error { return s.updateNode(ctx, c) })
		}
	}
	return group.Wait()
}

func (s *step) updateNode(ctx context.Context, c *change) error {
	before, err1 := attributesOf(s.before, c.before)
	after, err2 := attributesOf(s.after, c.after)
	now, err3 := attributesOf(s.target, c.now)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	want := merged(before, after, now)
	if c.before == nil { // both made it, and the target was first
		want = merged(nil, now, after)
	}
	if !c.rewritten() && maps.EqualFunc(want, now, sameValue) {
		return nil
	}
	if c.now.Kind != stardust.KindFile {
		patch, err := document(mergePatch(now, want))
		if err == nil {
			_, err = s.to.PatchContext(ctx, c.now.Entity, patch, 0)
		}
		return err
	}
	digest := c.now.Digest
	if c.rewritten() {
		digest = c.after.Digest
	}
	for name := range now {
		if _, stays := want[name]; !stays {
			want[name] = nil
		}
	}
	attributes, err := document(want)
	if err != nil {
		return err
	}
	path, err := pathOf(s.target, c.now.Entity)
	if err == nil {
		_, err = s.target.PutPublished(path, digest, &stardust.PutOptions{Attributes: attributes})
	}
	return err
}

// attributeFile has a node's permissions, times and owner.
const attributeFile = "stardust/file"

// attributesOfNew returns the attributes of a node that is to be created. One whose directory is
// gone is closed to others, since the directory may have been what kept it private.
func (s *step) attributesOfNew(c *change, gone bool) (*stardust.Document, error) {
	if !gone {
		return s.after.AttributesToCopy(c.entity, true)
	}
	all, err := attributesOf(s.after, c.after)
	if err != nil {
		return nil, err
	}
	kept, err := s.after.FileAttributes(c.entity)
	if file := membersOf(all[attributeFile]); err == nil && kept.HasMode && file != nil {
		file["mode"], _ = json.Marshal(fmt.Sprintf("%04o", uint32(kept.Mode.Perm()&0o700))) // a string
		all[attributeFile], err = json.Marshal(file)
	}
	if err != nil {
		return nil, err
	}
	return document(all)
}

// members are those of a JSON object. A nil value is written as null.
type members map[string]json.RawMessage

// membersOf returns nil unless a value is an object.
func membersOf(value json.RawMessage) (m members) {
	if json.Unmarshal(value, &m) != nil {
		return nil
	}
	return m
}

func sameValue(a, b json.RawMessage) bool { return bytes.Equal(a, b) }

func document(m members) (*stardust.Document, error) {
	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

// attributesOf returns the attributes that were written to a node, which may be nil.
func attributesOf(tree stardust.Tree, node *stardust.Record) (members, error) {
	if node == nil {
		return nil, nil
	}
	all, err := tree.Attributes(node.Entity)
	if err != nil {
		return nil, err
	}
	text, err := all.JSON()
	m := membersOf(text)
	maps.DeleteFunc(m, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "stardust/object/") })
	return m, err
}

// merged returns now with the changes that led from before to after.
func merged(before, after, now members) members {
	result := members{}
	maps.Copy(result, now)
	for name := range before {
		if _, stays := after[name]; !stays {
			delete(result, name)
		}
	}
	for name, value := range after {
		if sameValue(value, before[name]) {
			continue
		}
		result[name] = value
		if ours, theirs := membersOf(value), membersOf(now[name]); ours != nil && theirs != nil && !sameValue(now[name], before[name]) {
			result[name], _ = json.Marshal(merged(membersOf(before[name]), ours, theirs)) // of valid JSON
		}
	}
	return result
}

// mergePatch returns the patch (RFC 7396) that leads from one object to another.
func mergePatch(from, to members) members {
	patch := members{}
	for name := range from {
		patch[name] = nil
	}
	for name, value := range to {
		patch[name] = value
		if a, b := membersOf(from[name]), membersOf(value); a != nil && b != nil {
			patch[name], _ = json.Marshal(mergePatch(a, b)) // of valid JSON
		}
	}
	return patch
}
