package slatedb_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func TestThePrefixesOfASelectionCoverItsDatabases(t *testing.T) {
	for roots, want := range map[string][]string{
		"tenants/*":                  {"tenants/"},
		"tenants/*/db tenants/a b":   {"b/", "tenants/"},
		"tenants/{a,b}/* shards/x-*": {"shards/", "tenants/"},
		"ü/*":                        {"%C3%BC/", "ü/"},
		"db *":                       {""},
	} {
		selection := slatedb.Selection{Roots: strings.Fields(roots)}
		equalSlices(t, roots, selection.Prefixes(), want)
	}
}

func TestASelectionNeedsWellFormedRoots(t *testing.T) {
	for _, roots := range [][]string{nil, {"db", "tenants/*["}} {
		_, err := slatedb.NewMultiPolicy(slatedb.Selection{Roots: roots}, nil)
		if !errors.Is(err, objectstore.ErrInvalidOption) {
			t.Errorf("%q: %v", roots, err)
		}
	}
}

// warmAll warms a new mirror with the databases under some roots.
func warmAll(t *testing.T, remote objectstore.Store, roots ...string) (mirror.Handle, error) {
	t.Helper()
	policy, err := slatedb.NewMultiPolicy(slatedb.Selection{Roots: roots}, &slatedb.PolicyOptions{WithoutCompactionsPoll: true})
	if err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), "/mirror", remote, policy, &mirror.Options{VFS: simfs.New(), WithoutRemoteScan: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m.Handle(), policy.Warm(t.Context(), m.Handle())
}

func TestWarmFindsTheDatabasesOfAPatternAndGoesOnAfterABrokenOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		remote := newRemote()
		selected := map[string]bool{"tenants/b": true, "tenants/ü": true, "db[1]": true, "tenants/b/below": false, "other": false}
		sstOf := func(name string) objectstore.Path {
			return sstPath(string(slateformat.EncodedTwice(slateformat.RootOf(name))), 1)
		}
		for name := range selected {
			putSST(t, remote, sstOf(name))
			put(t, remote, string(slateformat.ManifestPath(slateformat.RootOf(name), 1)), slatetest.EncodeManifest(l0(1, 1)))
		}
		put(t, remote, string(slateformat.ManifestPath("tenants/a", 1)), []byte("broken"))
		handle, err := warmAll(t, remote, "tenants/*", "db[1]")
		if err == nil || !strings.Contains(err.Error(), "tenants/a/manifest") {
			t.Errorf("the broken manifest is not named: %v", err)
		}
		for name, want := range selected {
			equal(t, name+" is local", handle.Contains(sstOf(name)), want)
		}
		for _, roots := range [][]string{{"none/*"}, {"other", "none"}} {
			_, err := warmAll(t, remote, roots...)
			if !errors.Is(err, slateformat.ErrNoDatabase) {
				t.Errorf("%q: %v", roots, err)
			}
		}
	})
}

func TestAnSSTThatIsReadThroughCostsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := &slatedb.PolicyOptions{WithoutCompactionsPoll: true, PathTags: true}
		many, err := slatedb.NewMultiPolicy(slatedb.Selection{Roots: []string{"db"}}, options)
		if err != nil {
			t.Fatal(err)
		}
		for _, policy := range []mirror.Policy{slatedb.NewPolicy(options), many} {
			remote, sst := newRemote(), sstPath("db", 1)
			putSST(t, remote, sst)
			m, err := mirror.Open(t.Context(), "/mirror", remote, policy, &mirror.Options{VFS: simfs.New(), WithoutRemoteScan: true})
			if err != nil {
				t.Fatal(err)
			}
			for range 3 {
				if _, _, err := objectstore.ReadAll(t.Context(), m, sst); err != nil {
					t.Error(err)
				}
			}
			equal(t, "requests for three reads", remote.getsOf(sst), 1)
			_ = m.Close()
		}
	})
}
