package commit

import (
	"reflect"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Top is the metadata of the directory that an import fills. Its fields are those of [Item].
type Top struct {
	Entity     int64
	Attributes []byte
	Speaks     attributes.Members
}

// Change returns the attribute that the directory is to get, with a nil value if it has that.
// Without withTime, another time alone is no change: it also moves with files that are not imported.
func (t *Top) Change(v *catalog.View, withTime bool) (name string, value []byte, _ error) {
	name = attributes.NameFile
	if t.Entity == catalog.Root {
		name = attributes.NameRoot
	}
	old, err := tree.FileAttribute(v, t.Entity)
	value = attributes.Renew(old, t.Attributes, t.Speaks, false)
	before, _ := attributes.Decode(old) // one of another form is replaced
	now, _ := attributes.Decode(value)
	if !withTime {
		now.MTime = before.MTime
	}
	if err != nil || reflect.DeepEqual(before, now) {
		return name, nil, err
	}
	return name, value, nil
}

// DescribeTop ends a plan with the metadata of an import's directory. top may be nil.
func (p *Plan) DescribeTop(top *Top) error {
	if top == nil {
		return nil
	}
	view := &p.Tx().View
	if top.Entity != catalog.Root {
		if _, err := tree.Node(view, top.Entity); err != nil {
			return err
		}
	}
	name, value, err := top.Change(view, len(p.facts) > 0)
	if value != nil {
		p.add(catalog.Raw(top.Entity, name, value))
	}
	return err
}
