package apitest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
)

func TestMaintainFinishesAnErase(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: -1})
	isWiped := func(secret []byte) func() bool {
		return func() bool {
			x.aDayLater()
			file, err := os.ReadFile(x.path)
			return err == nil && !bytes.Contains(file, secret[:32]) && !bytes.Contains(file, fmt.Append(nil, "HIDDEN", len(secret)))
		}
	}
	left, read := seeded(1, 1000), seeded(2, 200_000)
	x.put("HIDDEN1000", left)
	record := x.put("HIDDEN200000", read)
	x.put("other", seeded(3, 1000))
	_, err := x.db.Erase(t.Context(), "HIDDEN1000", &stardust.EraseOptions{NoCompact: true})
	x.must(err)
	x.maintain()
	kit.Eventually(t, "what was left at the start is wiped", isWiped(left))

	reader, err := x.db.Tree().Open(record.Digest)
	x.must(err)
	_, err = x.db.Purge(t.Context(), []string{"HIDDEN*"}, nil)
	x.must(err)
	report, err := x.db.Compact(t.Context(), nil)
	if err != nil || !report.Unerased {
		t.Fatalf("%+v, %v", report, err)
	}
	x.must(reader.Close())
	kit.Eventually(t, "what a reader kept is wiped", isWiped(read))
}

func TestAnEraseRecordsOnlyWhatItAdds(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: 1})
	erase := func(name string) int64 {
		_, err := x.db.Erase(t.Context(), name, &stardust.EraseOptions{NoCompact: true, IfExists: true})
		x.must(err)
		return latest(t, x.db)
	}
	for i := range 20 {
		x.put(fmt.Sprint(i), nil)
		note, err := x.db.Replica().Note(t.Context(), "stardust/purged", erase(fmt.Sprint(i)))
		if err != nil || len(note.Value) == 0 || len(note.Value) > 60 {
			t.Fatalf("%s, %v", note.Value, err)
		}
	}
	x.aDayLater()
	x.expire()
	for commit, err := range x.db.Transactions(2) {
		if err != nil || commit.Forgotten {
			t.Fatalf("the log has %+v, %v", commit, err)
		}
	}
	before, first, second := latest(t, x.db), erase("expired"), erase("expired")
	if first == before || second != first {
		t.Errorf("two erases of an expired file led from revision %d to %d and %d", before, first, second)
	}
}

func TestARunningPolicyWarnsAsTheCommandDoes(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: 1})
	tree := x.db.Tree()
	job, _, err := tree.MakeDirectories("job")
	x.must(err)
	_, err = tree.Import(t.Context(), fstest.MapFS{"output": {Data: []byte("1")}}, job.Entity, nil)
	x.must(err)
	var dump stardust.Record
	x.must(x.db.Run(t.Context(), &stardust.RunOptions{Stepwise: true}, func(ctx context.Context) (err error) {
		dump, err = tree.WithContext(ctx).Put("dump", strings.NewReader("2"), nil)
		return err
	}))
	kit.Must(t, tree.RemoveAll(job.Entity), tree.RemoveAll(dump.Entity))
	x.aDayLater()
	log := new(logtest.Log)
	x.must(x.db.Expire(t.Context(), &stardust.MaintainOptions{Logger: log.Logger(slog.LevelWarn)}))
	for _, want := range []string{"deleted=/job/output", "files=/dump"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("no warning has %s:\n%s", want, log)
		}
	}
}
