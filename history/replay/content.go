package replay

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/stardustdb/stardust"
)

// uploadContent publishes the content that the target lacks.
func (s *commitStep) uploadContent(ctx context.Context) error {
	var needing []*change
	var digests []stardust.Digest
	for _, c := range s.changes {
		isNew := c.after != nil && c.after.Kind == stardust.KindFile && c.now == nil
		needed := isNew || c.isRewritten()
		if needed && c.leftOut == "" {
			needing, digests = append(needing, c), append(digests, c.after.Digest)
		}
	}
	expired, err := Payloads(ctx, s.from, s.to, digests)
	for _, c := range needing {
		if expired[c.after.Digest] {
			c.leftOut = ReasonExpired
		}
	}
	return cmp.Or(err, s.requireContent())
}

// updateNodes gives the nodes that the target had their new content and attributes.
func (s *commitStep) updateNodes(context.Context) error {
	for _, c := range s.changes {
		if c.after == nil || c.now == nil || c.made || c.leftOut != "" {
			continue
		}
		if err := s.updateNode(c); err != nil {
			return err
		}
		if err := s.commitPart(); err != nil {
			return err
		}
	}
	return nil
}

func (s *commitStep) updateNode(c *change) error {
	before, err1 := attributesOf(s.before, c.before)
	after, err2 := attributesOf(s.after, c.after)
	now, err3 := attributesOf(s.target.Tree, s.target.withCommittedEntity(c.now))
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	target := now
	if c.isRewritten() && c.before != nil { // the time belongs to the content
		before, target = withoutModTime(before), withoutModTime(maps.Clone(now))
	}
	want, clash := mergeMembers(before, after, target)
	// If both sides created the node, the target's attributes stand, and that is no conflict.
	c.dropped = c.dropped || clash && c.before != nil
	if !c.isRewritten() && maps.EqualFunc(want, now, sameValue) {
		return nil
	}
	digest := c.now.Digest
	if c.isRewritten() {
		digest = c.after.Digest
	}
	for name := range now {
		if _, stays := want[name]; !stays {
			want[name] = nil
		}
	}
	attributes, err := toDocument(want)
	if err != nil {
		return err
	}
	path, err := s.target.path(slotOf(c.now))
	if err != nil {
		return err
	}
	if c.now.Kind == stardust.KindDirectory {
		return s.target.batchForEdit().Mkdir(path, &stardust.MkdirOptions{Attributes: attributes})
	}
	return s.target.batchForEdit().PutPublished(path, digest, &stardust.PutOptions{Attributes: attributes})
}

// attributeFile has a node's permissions, times and owner.
const attributeFile = "stardust/file"

// attributesOfNew returns the attributes of a node that is to be created. If its directory is gone, the node loses
// all permissions for group and others, since the directory may have been what kept it private.
func (s *commitStep) attributesOfNew(c *change, isParentMissing bool) (*stardust.Document, error) {
	if !isParentMissing {
		return s.after.AttributesToCopy(c.entity, true)
	}
	all, err := attributesOf(s.after, c.after)
	if err != nil {
		return nil, err
	}
	kept, err := s.after.FileAttributes(c.entity)
	if file := membersOf(all[attributeFile]); err == nil && kept.HasMode && file != nil {
		file["mode"], _ = json.Marshal(fmt.Sprintf("%04o", uint32(kept.Mode.Perm()&0o700))) // a string cannot fail to marshal
		all[attributeFile], err = json.Marshal(file)
	}
	if err != nil {
		return nil, err
	}
	return toDocument(all)
}

// jsonMembers holds the members of a JSON object. A nil value is written as null.
type jsonMembers map[string]json.RawMessage

// membersOf returns the members of a JSON object, or nil for any other value.
func membersOf(value json.RawMessage) (m jsonMembers) {
	if json.Unmarshal(value, &m) != nil {
		return nil
	}
	return m
}

func sameValue(a, b json.RawMessage) bool { return bytes.Equal(a, b) }

func toDocument(m jsonMembers) (*stardust.Document, error) {
	text, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

// attributesOf returns the attributes that were written to a node, which may be nil.
func attributesOf(tree stardust.Tree, node *stardust.Record) (jsonMembers, error) {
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

// memberTime is the time of modification in attributeFile. It goes with the content, and both sides change a
// directory's time whenever they add to it, so it is never a conflict.
const memberTime = "mtime"

// withoutModTime removes the time of modification from a node's attributes, and returns them.
func withoutModTime(all jsonMembers) jsonMembers {
	file := membersOf(all[attributeFile])
	delete(file, memberTime)
	delete(all, attributeFile)
	if len(file) > 0 {
		all[attributeFile], _ = json.Marshal(file) // valid JSON cannot fail to marshal
	}
	return all
}

// mergeMembers is a three-way merge: it applies to now the changes from before to after. A member that now has changed
// differently keeps its value, and sets clash.
func mergeMembers(before, after, now jsonMembers) (result jsonMembers, clash bool) {
	result = jsonMembers{}
	maps.Copy(result, now)
	changed := jsonMembers{}
	maps.Copy(changed, after)
	for name := range before {
		changed[name] = after[name]
	}
	for name, value := range changed {
		ours, theirs := membersOf(value), membersOf(now[name])
		switch {
		case sameValue(value, before[name]), sameValue(value, now[name]):
		case sameValue(now[name], before[name]), name == memberTime && before != nil:
			result[name] = value
		case ours != nil && theirs != nil:
			base := membersOf(before[name])
			if base == nil && before != nil && name == attributeFile { // both gave the node its first time
				base = jsonMembers{}
			}
			inner, innerClash := mergeMembers(base, ours, theirs)
			result[name], _ = json.Marshal(inner) // valid JSON cannot fail to marshal
			clash = clash || innerClash
		default:
			clash = true
		}
	}
	maps.DeleteFunc(result, func(_ string, value json.RawMessage) bool { return value == nil })
	return result, clash
}
