package programs

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

// afterAConflict runs a function by Atomically. Between its first call and that commit, rival commits.
func afterAConflict(t *testing.T, tree stardust.Tree, rival func(), fn func(b *stardust.Batch, next string) error) (calls int, _ error) {
	write(t, tree, "/next", "1")
	_, err := tree.Atomically(func(b *stardust.Batch) error {
		calls++
		next, err := b.ReadFile("/next")
		err = cmp.Or(err, fn(b, string(next)))
		if calls == 1 {
			write(t, tree, "/next", "2")
			rival()
		}
		return err
	})
	return calls, err
}

func TestAUsedUpStreamIsNeverStoredAsAnEmptyFile(t *testing.T) {
	for name, store := range map[string]func(tree stardust.Tree, b *stardust.Batch, next string, body io.Reader) error{
		"at one path": func(_ stardust.Tree, b *stardust.Batch, _ string, body io.Reader) error {
			return b.Put("/doc", body, nil)
		},
		"at a numbered path": func(_ stardust.Tree, b *stardust.Batch, next string, body io.Reader) error {
			return b.Put("/doc"+next, body, nil)
		},
		"over a file that was read": func(_ stardust.Tree, b *stardust.Batch, _ string, body io.Reader) error {
			old, _ := b.ReadFile("/doc")
			data, _ := io.ReadAll(body)
			return cmp.Or(b.WriteFile("/doc.old", old, nil), b.WriteFile("/doc", data, nil))
		},
		"over an empty one of its own": func(_ stardust.Tree, b *stardust.Batch, _ string, body io.Reader) error {
			return cmp.Or(b.WriteFile("/doc", nil, nil), b.Put("/doc", body, nil))
		},
		"by its digest": func(tree stardust.Tree, b *stardust.Batch, _ string, body io.Reader) error {
			published, err := tree.Publish(body)
			return cmp.Or(err, b.PutPublished("/doc", published.Digest, nil))
		},
	} {
		t.Run(name, func(t *testing.T) {
			tree, body := openPlain(t).Tree(), strings.NewReader("the upload")
			write(t, tree, "/doc", "old")
			_, err := afterAConflict(t, tree, func() {}, func(b *stardust.Batch, next string) error { return store(tree, b, next, body) })
			wantCode(t, err, stardust.CodeUsedUp)
			wantContent(t, tree, "/doc", "old")
			wantCode(t, errorOf(tree.Stat("/doc2")), "not_found")
		})
	}
}

func TestAFileMayRightlyBeEmptyInALaterTry(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		write(t, tree, "/queue/job", "x")
		var listed, seen string
		stamps := 0
		_, err := afterAConflict(t, tree, func() { ok(t, tree.Delete("/queue/job", nil)) }, func(b *stardust.Batch, next string) error {
			listed, seen = "", next
			for job, err := range b.List("/queue") {
				ok(t, err)
				listed += job.Name
			}
			stamps++ // as the time would, it differs in every call
			stamp := fmt.Sprint("/at", stamps)
			return cmp.Or(b.WriteFile("/index", []byte(listed), nil), b.WriteFile(stamp, []byte(stamp), nil), b.WriteFile(stamp+".done", nil, nil))
		})
		ok(t, err)
		wantContent(t, tree, "/index", "")
		wantContent(t, tree, fmt.Sprint("/at", stamps, ".done"), "")
		if listed != "" || seen != "2" {
			t.Errorf("the last call has seen %q and %q, which is not what was committed", listed, seen)
		}
	})
}

func TestOnlyANewEmptyFileCostsMoreCalls(t *testing.T) {
	calls, err := afterAConflict(t, openPlain(t).Tree(), func() {}, func(b *stardust.Batch, next string) error {
		return cmp.Or(b.WriteFile("/marker", nil, nil), b.WriteFile("/file"+next, []byte(next), nil))
	})
	if err != nil || calls != 2 {
		t.Errorf("%d calls, %v", calls, err)
	}
}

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
			_, err := tree.Atomically(func(b *stardust.Batch) error {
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
	ok(t, errorOf(tree.Atomically(func(b *stardust.Batch) error {
		calls++
		page, err := tree.Resolve("/page")
		if calls == 1 {
			write(t, tree, "/page", "second")
		}
		return cmp.Or(err, b.WriteFile("/page", []byte("mine"), &stardust.PutOptions{ExpectedRevision: page.Revision}))
	})))
	wantContent(t, tree, "/page", "mine")
}
