package api_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func driveUndo(t *testing.T, c *pageClient) {
	t.Helper()
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"undo/a/one", "undo/a/two", "undo/b/two"} {
		_, err := c.Write(ctx, path, strings.NewReader(path), nil)
		must(err)
	}
	if err := c.CopyInto(ctx, "undo/b", 0, "undo/a/one", "undo/a/two"); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a copy onto a name that is taken: %v", err)
	}
	must(c.CopyInto(ctx, "undo", 0, "undo/a/one", "undo/a/two"))
	must(c.RemoveAll(ctx, "undo/a", "undo/b/two", "undo/one"))
	deleted, complete, err := c.Deleted(ctx, "undo", 0)
	if must(err); !complete || len(deleted) != 3 || deleted[0].Path != "/undo/a" {
		t.Fatalf("deleted: %+v", deleted)
	}
	must(c.Undo(ctx, deleted[0].Revision, "undo/b"))
	must(c.Restore(ctx, deleted[0].At, "undo/a/one", "undo/a", "undo/a"))
	if left, _, err := c.Deleted(ctx, "undo", 0); err != nil || len(left) != 1 || left[0].Path != "/undo/one" {
		t.Errorf("still deleted: %+v, %v", left, err)
	}
	for _, path := range []string{"undo/a/one", "undo/a/two", "undo/a"} {
		must(c.RemoveAll(ctx, path))
	}
	must(c.RestoreDeleted(ctx, "undo/a"))
	if got, err := c.Listing(ctx, "undo/a", nil); err != nil || got.Count != 2 {
		t.Errorf("a directory that was deleted file by file has %+v, %v", got, err)
	}
}

func TestThePastBeyondARootStaysOutOfReach(t *testing.T) {
	h := api.New(openDB(t), nil)
	as := func(g *grant.Grant) *pageClient {
		c, _ := newClient(serve(t, h, g), nil)
		return c
	}
	ctx, owner, guest := t.Context(), as(&grant.Grant{Name: "ann", Write: true}), as(&grant.Grant{Name: "bob", Write: true, Root: "home"})
	write := func(path string) int64 {
		record, err := owner.Write(ctx, path, strings.NewReader(path), nil)
		if err != nil {
			t.Fatal(err)
		}
		return record.Revision
	}
	earlier := write("home/predecessor")
	err := owner.RemoveAll(ctx, "home")
	outside := write("outside")
	write("home/own")
	if err := errors.Join(err, owner.RemoveAll(ctx, "outside", "home/own")); err != nil {
		t.Fatal(err)
	}
	deleted, _, err := guest.Deleted(ctx, "", 0)
	if err != nil || len(deleted) != 1 || deleted[0].Path != "/own" || deleted[0].Author != "ann" {
		t.Fatalf("deleted: %+v, %v", deleted, err)
	}
	if guest.Restore(ctx, earlier, "predecessor") == nil || guest.CopyInto(ctx, "", earlier, "predecessor") == nil || guest.Undo(ctx, outside, "") == nil || guest.Undo(ctx, earlier+1, "") == nil {
		t.Error("the guest reached beyond the root")
	}
	if err := guest.RestoreDeleted(ctx, "predecessor"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("the guest restores what an earlier root lost: %v", err)
	}
	if as(&grant.Grant{Name: "reader"}).RestoreDeleted(ctx, "outside") == nil {
		t.Error("a reader restored a file")
	}
	if as(&grant.Grant{Name: "reader"}).Undo(ctx, deleted[0].Revision, "") == nil {
		t.Error("a reader undid a commit")
	}
	if err := guest.Undo(ctx, deleted[0].Revision, ""); err != nil {
		t.Fatal(err)
	}
	if got, err := owner.Listing(ctx, "", nil); err != nil || got.Count != 1 {
		t.Errorf("the guest brought back %+v, %v", got.Entries, err)
	}
	link := as(&grant.Grant{Name: "link", Root: "home", PresentOnly: true})
	if commits, err := owner.Commits(ctx, "", 0, 1); err != nil || len(commits) != 1 || commits[0].Author != "bob" {
		t.Errorf("the last commit is %+v, %v; want it by bob", commits, err)
	}
	if commits, err := link.Commits(ctx, "", 0, 1); err == nil {
		t.Errorf("a link sees %+v", commits)
	}
	if deleted, _, err := link.Deleted(ctx, "", 0); err != nil || len(deleted) != 0 {
		t.Errorf("a link sees %+v, %v", deleted, err)
	}
}

func TestRunsTellOnlyWhatAGrantShows(t *testing.T) {
	db := openDB(t)
	var revisions []int64
	kit.Must(t, (*core.DB)(db).Run(t.Context(), &core.RunOptions{Command: "import"}, func(ctx context.Context) error {
		for _, path := range []string{"home/early", "secret", "home/late"} {
			record, err := db.Tree().WithContext(ctx).Put(path, strings.NewReader(path), &stardust.PutOptions{Parents: true})
			kit.Must(t, err)
			revisions = append(revisions, record.Revision)
		}
		return nil
	}))
	kit.Must(t, db.SetTag(t.Context(), "midway", revisions[1]))
	for want, g := range map[string]*grant.Grant{
		"4 [] false;0 [midway] true;": {Name: "ann"},
		"3 [] false;":                 {Name: "bob", Root: "home"},
	} {
		c, _ := newClient(serve(t, api.New(db, nil), g), nil)
		runs, err := c.Runs(t.Context(), "", 0, 0)
		var got strings.Builder
		for _, run := range runs {
			fmt.Fprintf(&got, "%d %v %v;", len(run.Changes), run.Tags, run.Incomplete)
		}
		if err != nil || got.String() != want {
			t.Errorf("%+v sees %q, want %q: %v", g, &got, want, err)
		}
	}
}

func TestHistoryChangesNoAttributeThatAnAccountMayNotPatch(t *testing.T) {
	db, ctx := openDB(t), t.Context()
	c, _ := newClient(serve(t, api.New(db, nil), &grant.Grant{Name: "bob", Write: true, Root: "home"}), nil)
	put := func(content, attributes string) int64 {
		document, err := stardust.Parse([]byte(attributes), stardust.JSON)
		kit.Must(t, err)
		record, err := db.Tree().WriteFile("home/a", []byte(content), &stardust.PutOptions{Parents: true, Attributes: document})
		kit.Must(t, err)
		return record.Revision
	}
	for name, back := range map[string]func(first, second int64) error{
		"undo":    func(_, second int64) error { return c.Undo(ctx, second, "") },
		"restore": func(first, _ int64) error { return c.Restore(ctx, first, "a") },
		"copy": func(first, _ int64) error {
			_, err := c.Copy(ctx, "a", first, "a", true)
			return err
		},
		"anew": func(first, _ int64) error { return errors.Join(c.Remove(ctx, "a", false), c.Restore(ctx, first, "a")) },
	} {
		first := put("1", `{"own":1,"app/approved":true,"app/blocked":null,"stardust/file":{"mode":"0644","mtime":"2020-01-01T00:00:00Z"}}`)
		second := put("2", `{"own":2,"app/approved":null,"app/blocked":true,"stardust/file":{"mode":"0600"}}`)
		kit.Must(t, back(first, second))
		document, err := db.Tree().Attributes("home/a")
		kit.Must(t, err)
		text, _ := document.JSON()
		want := `{"app/blocked":true,"own":1,"stardust/file":{"mode":"0600","mtime":"2020-01-01T00:00:00Z"}`
		if name == "anew" { // a new file has no mode to keep
			want = strings.Replace(want, "0600", "0644", 1)
		}
		if !strings.HasPrefix(string(text), want) {
			t.Errorf("%s leaves %s", name, text)
		}
	}
}

func TestEveryRequestTellsItsCommit(t *testing.T) {
	db := openDB(t)
	_, err := db.Tree().Mkdir("home", nil)
	kit.Must(t, err)
	c, _ := newClient(serve(t, api.New(db, &api.Options{Uploads: t.TempDir()}), &grant.Grant{Name: "bob", Write: true, Root: "home"}), nil)
	ctx, commits := stardust.TrackCommits(t.Context())
	told := func(_ any, err error) int64 {
		t.Helper()
		now, failed := db.Snapshot()
		if errors.Join(err, failed) != nil || commits.Last() != now.Revision() {
			t.Fatalf("told %d, want %d: %v", commits.Last(), now.Revision(), err)
		}
		return commits.Last()
	}
	label, _ := stardust.Parse([]byte("color red"), stardust.DUST)
	first := told(c.Write(ctx, "a", strings.NewReader("1"), nil))
	told(c.Patch(ctx, "a", label, 0))
	told(c.MakeDirectory(ctx, "d"))
	told(c.Copy(ctx, "a", 0, "b", false))
	undone, err := c.TakeBack(ctx, told(c.Move(ctx, "b", "d/b", false)), "")
	if told(nil, err) != undone.Commit || len(undone.Changes) != 1 || undone.Changes[0].From+undone.Changes[0].Path != "/d/b/b" {
		t.Errorf("undone: %+v", undone)
	}
	told(nil, c.Remove(ctx, "d", true))
	told(nil, c.RestoreDeleted(ctx, "d"))
	id, err := c.BeginUpload(ctx, "a", 1, nil)
	told(nil, errors.Join(err, c.ContinueUpload(ctx, id, strings.NewReader("2"))))
	told(nil, c.Restore(ctx, first, "a"))

	unchanged, none := stardust.TrackCommits(t.Context())
	told(c.Write(unchanged, "a", strings.NewReader("1"), nil))
	_, err = c.TakeBack(unchanged, first, "") // the restore has kept the label
	refused, ok := errors.AsType[*history.ConflictError](err)
	if none.Last() != 0 || !ok || refused.Paths()[0] != "/a" {
		t.Errorf("told %d, %v", none.Last(), err)
	}
}
