//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"context"
	"strings"
	"time"

	"github.com/stardustdb/stardust/history"
)

// version is a node's version as documents show it.
type version struct {
	node
	Path    string    `json:"path"`
	Since   int64     `json:"since"`
	Until   int64     `json:"until"`
	Removed bool      `json:"removed"`
	Time    time.Time `json:"time,omitzero"`
}

//export stardust_db_history
func stardust_db_history(handle C.stardust_db, path *C.stardust_const_char) C.stardust_result {
	p, err := inDatabase(handle, path, 0, 0)
	if err != nil {
		return fail(err)
	}
	var versions []version
	err = p.db.ReadHistory(context.Background(), func() (err error) {
		versions, err = p.history()
		return err
	})
	return giveValue(versions, err)
}

func (p objectPath) history() ([]version, error) {
	if strings.Trim(p.path, "/") == "" {
		return nil, p.refuse("", "the root has no versions")
	}
	all, err := history.Versions(context.Background(), p.db, p.path, history.Scope{})
	if err != nil {
		return nil, err
	}
	versions := make([]version, len(all))
	for i, v := range all {
		kept, err := p.db.KeptFrom(v.Since) // so that stardust_db_as_of takes it
		if err != nil {
			return nil, err
		}
		versions[i] = version{node(v.Record), v.Path, kept.Revision(), v.Until, v.Removed, v.Time.UTC()}
	}
	return versions, nil
}
