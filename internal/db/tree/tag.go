package tree

import (
	"bytes"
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
	// Merged is the revision of the last merge that was told to begin at the tag, or zero if none has since the tag was set.
	Merged int64 `json:"merged,omitempty"`
	// IsAmended says that the commit which wrote this value neither set nor moved the tag.
	IsAmended bool `json:"amended,omitempty"`

	BranchRecord
}

// Equal reports whether two tags have the same stored value. Nil stands for a missing tag.
func (t *Tag) Equal(other *Tag) bool { return bytes.Equal(t.Value(), other.Value()) }

// Value returns the tag's stored form, or nil for a nil tag.
func (t *Tag) Value() []byte {
	if t == nil {
		return nil
	}
	text, _ := json.Marshal(t) // only a time beyond the year 9999 would fail
	return text
}

// parseTag returns the tag that a row of a tag's attribute has.
func parseTag(row *catalog.AttributeRow) (Tag, error) {
	tag := Tag{Name: strings.TrimPrefix(row.Name, TagPrefix)}
	if err := json.Unmarshal(row.Value, &tag); err != nil {
		return tag, corrupt("tag %s: %v", Quote(tag.Name), err)
	}
	return tag, nil
}

// Tags calls fn with the tags in the order of their names, until fn returns false.
func Tags(v *catalog.View, fn func(Tag) bool) error {
	var bad error
	err := v.Annotations(TagPrefix, func(annotation *catalog.AttributeRow) bool {
		var tag Tag
		tag, bad = parseTag(annotation)
		return bad == nil && fn(tag)
	})
	return cmp.Or(err, bad)
}

// AllTags returns the tags in the order of their names.
func AllTags(v *catalog.View) (all []Tag, _ error) {
	err := Tags(v, func(t Tag) bool {
		all = append(all, t)
		return true
	})
	return all, err
}

// LookUpTag returns the tag of a name. It returns nil if there is none, or only a damaged one, which can be replaced.
func LookUpTag(v *catalog.View, name string) (*Tag, error) {
	row, err := v.Annotation(TagPrefix + name)
	tag, bad := parseTag(&row)
	if err != nil || bad != nil {
		return nil, err
	}
	return &tag, nil
}

// FindTag returns the tag of a name, or refuses with Missing.
func FindTag(v *catalog.View, name string) (Tag, error) {
	row, err := v.Annotation(TagPrefix + name)
	if err == nil && row.Value == nil {
		err = Refuse(Missing, "there is no tag %s", Quote(name))
	}
	if err != nil {
		return Tag{}, err
	}
	return parseTag(&row)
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
