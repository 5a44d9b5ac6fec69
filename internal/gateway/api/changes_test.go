package api_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func follow(t *testing.T, base, lastID string) *http.Response {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/changes/?cursors=true", nil)
	kit.Must(t, err)
	request.Header.Set("Last-Event-ID", lastID)
	answer, err := http.DefaultClient.Do(request)
	kit.Must(t, err)
	t.Cleanup(func() { _ = answer.Body.Close() })
	return answer
}

// firstCommit returns the id and the data of a stream's first commit.
func firstCommit(t *testing.T, answer *http.Response) (id, data string) {
	t.Helper()
	lines := bufio.NewScanner(answer.Body)
	for lines.Scan() && lines.Text() != "event: commit" {
		id = strings.TrimPrefix(lines.Text(), "id: ")
	}
	lines.Scan()
	kit.Must(t, lines.Err())
	return id, lines.Text()
}

func TestAStreamOfChangesTellsOfTagsAndForgets(t *testing.T) {
	db := openDB(t)
	base := serve(t, api.New(db, nil), nil)
	do(t, http.MethodPut, base+"/v1/files/a", "old")
	do(t, http.MethodPut, base+"/v1/files/a", "new")
	lines := bufio.NewScanner(follow(t, base, "").Body)
	await := func() {
		for left := 16; lines.Scan() && left > 0; left-- { // keepalives end the wait
			if lines.Text() == ": history changed" {
				return
			}
		}
		t.Fatal("the stream does not tell", lines.Err())
	}
	now, err := db.Snapshot()
	kit.Must(t, err)
	kit.Must(t, db.SetTag(t.Context(), "tag", now.Revision()))
	await()
	_, err = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	kit.Must(t, err)
	await()
}

func TestAStreamOfChangesRefusesACursorOfAnotherHistory(t *testing.T) {
	own, other := serve(t, api.New(openDB(t), nil), nil), serve(t, api.New(openDB(t), nil), nil)
	for _, base := range []string{own, other} {
		do(t, http.MethodPut, base+"/v1/files/first", "")
		do(t, http.MethodPut, base+"/v1/files/second", "")
	}
	cursor, _ := firstCommit(t, follow(t, own, "0"))
	_, next := firstCommit(t, follow(t, own, cursor))
	if !strings.Contains(next, "second") {
		t.Errorf("after the cursor %s comes %q", cursor, next)
	}
	answer := follow(t, other, cursor)
	if answer.StatusCode/100 != 4 || !strings.Contains(text(t, answer.Body, nil), `"forgotten"`) {
		t.Errorf("the other history answers %s", answer.Status)
	}
}
