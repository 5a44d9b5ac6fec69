package tree

import (
	"bytes"
	"encoding/json"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// StoredRules returns the retention rules that the database stores, which may be empty. It refuses
// rules that this release does not know, since they might keep more.
func StoredRules(v *catalog.View) (retain.Rules, error) {
	annotation, err := v.Annotation(AttributePolicy)
	if err != nil || annotation.Value == nil {
		return retain.Rules{}, err
	}
	return parseRules(annotation.Value)
}

func parseRules(text []byte) (retain.Rules, error) {
	var stored struct {
		retain.Rules
		Ignored bool `json:"needsRelease0.8"` // stored by purges up to release 0.12; it is no rule
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&stored); err != nil {
		return retain.Rules{}, &status.Error{
			Status: status.InvalidArgument, Code: status.CodeNewerFormat,
			Message: "the stored retention policy is of a newer release", Err: err,
		}
	}
	return stored.Rules, nil
}
