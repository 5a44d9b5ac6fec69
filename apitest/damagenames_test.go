package apitest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestDamageOfAPageIsNamed flips a bit in each page in turn: the error names the page,
// the file, and the location.
func TestDamageOfAPageIsNamed(t *testing.T) {
	need.SlowUnderWine(t)
	db, _, path := aging(t)
	var nodes []stardust.NewNode
	for i := range 300 {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%0100d", i)})
	}
	if _, err := db.Tree().Create(nodes...); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(path)
	path = filepath.Join(kit.PlainDir(t), "damaged")
	if err != nil {
		t.Fatal(err)
	}
	named := 0
	for at := 12288; at+4096 <= len(whole); at += 4096 {
		damaged := slices.Clone(whole)
		damaged[at+300] ^= 4
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		db, err := stardust.Open(path, readOnly())
		if err == nil {
			for _, err = range db.Tree().Children(0) {
				if err != nil {
					break
				}
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		}
		if err == nil {
			continue
		}
		place := fmt.Sprintf("at offset %d of %s does not match its checksum", at, path)
		if !errors.Is(err, stardust.StatusEvaluationFailed) || !strings.Contains(err.Error(), place) {
			t.Errorf("page at %d: %v", at, err)
		}
		named++
	}
	if named < 10 {
		t.Errorf("%d pages were come across", named)
	}
}
