package dbstore

import (
	"context"
	"encoding/json"

	"github.com/stardustdb/stardust"
)

const opSetting = "configuration of a bucket"

// setting is an attribute of a bucket's directory that keeps a configuration, as XML.
type setting struct {
	*buckets
	attribute string
}

// load returns what save kept, nil for nothing.
func (b setting) load(ctx context.Context, name string) ([]byte, error) {
	s := newStore(b.db, name, &b.shared, b.now)
	tree := b.db.Tree().WithContext(ctx)
	directory, err := s.root(tree)
	if err != nil {
		return nil, s.fail(opSetting, "", err)
	}
	value, _, err := attribute(tree, directory, b.attribute)
	if err != nil {
		return nil, s.fail(opSetting, "", err)
	}
	text, ok := value.Text()
	if !ok || text == "" {
		return nil, nil // or another program's attribute of another form
	}
	return []byte(text), nil
}

// save keeps the configuration, or none.
func (b setting) save(ctx context.Context, name string, document []byte) error {
	s := newStore(b.db, name, &b.shared, b.now)
	directory, err := s.root(b.db.Tree().WithContext(ctx))
	if err != nil {
		return s.fail(opSetting, "", err)
	}
	var value any
	if document != nil {
		value = string(document)
	}
	text, err := json.Marshal(map[string]any{b.attribute: value})
	if err != nil {
		return err
	}
	patch, err := stardust.Parse(text, stardust.JSON)
	if err == nil {
		_, err = b.db.PatchContext(ctx, directory, patch, 0)
	}
	return s.fail(opSetting, "", err)
}
