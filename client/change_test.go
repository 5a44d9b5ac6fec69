package client

import (
	"encoding/json"
	"strings"
	"testing"
)

// Whatever events a server sends, reading terminates and yields only commits that were sent.
func FuzzReadCommits(f *testing.F) {
	f.Add("id: 1\nevent: ready\ndata: {\"revision\":1}\n\nid: 2\nevent: commit\ndata: {\"revision\":2,\"changes\":[{\"action\":\"created\",\"path\":\"/a\"}]}\n\n: still here\n\n")
	f.Add("event:commit\ndata:{}\n\ndata: {}\n")
	f.Add("event: commit\ndata: {\"revision\":\"x\"}\n")
	f.Add(strings.Repeat("event: commit\r\n", 3) + "data")
	f.Fuzz(func(t *testing.T, text string) {
		ends := 0
		for commit, err := range readCommits(strings.NewReader(text)) {
			if ends > 0 {
				t.Fatal("something comes after the end")
			}
			if err != nil {
				ends++
				continue
			}
			if _, err := json.Marshal(commit); err != nil && !strings.Contains(err.Error(), "year") {
				t.Fatal(err)
			}
		}
		if ends != 1 {
			t.Fatalf("%d ends", ends)
		}
	})
}

// Events are split according to the standard, and those that are not commits are skipped.
func TestCommitsAreReadFromEvents(t *testing.T) {
	const text = ": a comment\n\nevent: ready\ndata: {\"revision\":7}\n\nid: 8\nevent:commit\ndata:{\"revision\":8}\n\ndata: {\"revision\":9}\n\nevent: commit\ndata: {\"revision\":10}\n\n"
	var revisions []int64
	for commit, err := range readCommits(strings.NewReader(text)) {
		if err == nil {
			revisions = append(revisions, commit.Revision)
		}
	}
	if len(revisions) != 2 || revisions[0] != 8 || revisions[1] != 10 {
		t.Errorf("got %v", revisions)
	}
}
