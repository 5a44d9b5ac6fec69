package programs

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

func TestAtomicallyCallsItsFunctionOnceWhileOtherWritersWait(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree, body, calls := db.Tree(), strings.NewReader("the upload"), 0
		write(t, tree, "count", "0")
		ok(t, errorOf(tree.Atomically(func(b *stardust.Batch) error {
			calls++
			err := cmp.Or(increment(b), b.Put("doc", body, nil))
			if _, err := briefly(t, tree).WriteFile("count", []byte("10"), nil); err == nil {
				t.Error("another write has passed the transaction")
			}
			wantContent(t, tree, "count", "0")
			return cmp.Or(err, errorOf(tree.Publish(strings.NewReader("needs no lock"))))
		})))
		wantContent(t, tree, "count", "1")
		wantContent(t, tree, "doc", "the upload")
		if calls != 1 {
			t.Errorf("%d calls", calls)
		}
	})
}

// The remaining tests are of the retries of the module's own operations, such as a merge.

func TestAConditionThatWasStaleBeforeFailsAtOnce(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		seen := write(t, tree, "/page", "first").Revision
		write(t, tree, "/page", "second")
		for name, save := range map[string]func(*stardust.Batch) error{
			"a put": func(b *stardust.Batch) error {
				return b.WriteFile("/page", []byte("mine"), &stardust.PutOptions{ExpectedRevision: seen})
			},
			"a requirement before a read": func(b *stardust.Batch) error { return cmp.Or(b.Require("/page", seen), errorOf(b.Stat("/"))) },
			"a file that is gone":         func(b *stardust.Batch) error { return b.Require("/gone", seen) },
		} {
			calls := 0
			_, err := nodes.RetryBatch(tree, func(b *stardust.Batch) error {
				calls++
				write(t, tree, "/elsewhere", fmt.Sprint(name, calls))
				return save(b)
			})
			if codeOf(err) != stardust.CodeStaleRevision || calls != 1 {
				t.Errorf("%s: %d calls, %v", name, calls, err)
			}
		}
	})
}

func TestAConditionThatTheFunctionHasReadOutsideItsBatchIsTriedAgain(t *testing.T) {
	tree := openPlain(t).Tree()
	write(t, tree, "/page", "first")
	calls := 0
	ok(t, errorOf(nodes.RetryBatch(tree, func(b *stardust.Batch) error {
		calls++
		page, err := nodes.Resolve(tree, "/page")
		if calls == 1 {
			write(t, tree, "/page", "second")
		}
		return cmp.Or(err, b.WriteFile("/page", []byte("mine"), &stardust.PutOptions{ExpectedRevision: page.Revision}))
	})))
	wantContent(t, tree, "/page", "mine")
}
