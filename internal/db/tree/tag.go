package tree

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Tags and messages are attributes of the root directory, which no patch reaches.
const (
	// TagPrefix, followed by a tag's name, names the tag's attribute.
	TagPrefix = "stardust/tag/"
	// AttributeMessage describes the commit that writes it.
	AttributeMessage = "stardust/message"
	// AttributeAuthor names who made the commit that writes it.
	AttributeAuthor = catalog.AttributeAuthor
	// AttributePolicy is the retention policy.
	AttributePolicy = "stardust/retention"
)

// MaxTagLength is the maximum length of a tag's name, in bytes.
const MaxTagLength = 255

// Tag is a name of a revision. Its JSON form is its attribute's value.
type Tag struct {
	Name     string    `json:"-"`
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	// Branch is the entity of the directory for which history.Branch made the tag, or zero. It stays when the tag moves.
	Branch int64 `json:"branch,omitempty"`
	// Altered has the entities of the branches that a replay has left different, at Revision, from what was tagged.
	Altered []int64 `json:"altered,omitempty"`
}

// Tags calls fn with the tags in the order of their names, until fn returns false.
func Tags(v *catalog.View, fn func(Tag) bool) error {
	var bad error
	err := v.Annotations(TagPrefix, func(annotation *catalog.AttributeRow) bool {
		name := strings.TrimPrefix(annotation.Name, TagPrefix)
		tag := Tag{Name: name}
		if err := json.Unmarshal(annotation.Value, &tag); err != nil {
			bad = corrupt("tag %s: %v", Quote(name), err)
			return false
		}
		return fn(tag)
	})
	return cmp.Or(err, bad)
}

// FindTag returns the tag of a name, or refuses with Missing.
func FindTag(v *catalog.View, name string) (tag Tag, err error) {
	found := false
	err = Tags(v, func(t Tag) bool {
		if found = t.Name == name; found {
			tag = t
		}
		return !found
	})
	if err == nil && !found {
		err = Refuse(Missing, "there is no tag %s", Quote(name))
	}
	return tag, err
}

// BranchOfTag returns the Branch of a tag, or zero if there is no such tag.
func BranchOfTag(v *catalog.View, name string) (int64, error) {
	annotation, err := v.Annotation(TagPrefix + name)
	var tag Tag
	_ = json.Unmarshal(annotation.Value, &tag) // a damaged tag can be replaced, like a missing one
	return tag.Branch, err
}

// CheckTagIsFree refuses with Taken if there is a tag of that name.
func CheckTagIsFree(v *catalog.View, name string) error {
	_, err := FindTag(v, name)
	if err == nil {
		return Refuse(Taken, "the tag %s exists already", Quote(name))
	}
	if ReasonOf(err) == Missing {
		return nil
	}
	return err
}

// CheckTag refuses a name that no tag may have.
func CheckTag(name string) error {
	switch {
	case name == "" || len(name) > MaxTagLength:
		return Refuse(Invalid, "tag: has %d bytes; it must have 1 to %d", len(name), MaxTagLength)
	case !utf8.ValidString(name):
		return Refuse(Invalid, "tag %s: is not valid UTF-8", Quote(name))
	case name == "latest" || name[0] == '-' || isNumber(name):
		return Refuse(Invalid, "tag %s: could be mistaken for a revision or a flag", Quote(name))
	case slices.ContainsFunc([]rune(name), func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }):
		return Refuse(Invalid, "tag %s: contains white space or control characters", Quote(name))
	}
	return nil
}

// isNumber reports whether a name is what parsers take for a number, which may have a plus sign.
func isNumber(name string) bool {
	digits := strings.TrimPrefix(name, "+")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}
