package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// In each file a writer died as it overwrote doc, beside a reader. Its successor then died too.
// tools/record-kills.sh made them.
func TestWhatTwoKillsLeftOfAReleaseOpensWithEveryAcknowledgedCommit(t *testing.T) {
	t.Parallel()
	path, dir := peertest.Program(t), unpack(t, "testdata/stored/killed.tar.gz")
	for successor, advice := range map[string]string{
		"idled":     "",
		"committed": "",
		"uploaded":  "check --repair",
		"died":      "check --repair --accept-missing-log",
	} {
		for _, release := range []string{"a38e37b7", "39de5140"} {
			db := release + "-" + successor + ".db"
			t.Run(db, func(t *testing.T) {
				p := program{t, path, dir}
				var report string
				if advice != "" {
					report = p.followAdvice(db, advice)
				}
				// The put of a38e37b7 died in an earlier commit, which only published the content.
				if db == "39de5140-uploaded.db" && !strings.Contains(report, "lost: /doc\n  It has its last whole version instead") {
					t.Errorf("the repair says: %s", report)
				}
				for range 2 { // before and after a writer has had it
					p.run("check", db)
					p.checkOutput("first", "cat", db, "doc")
					p.checkOutput("acknowledged", "cat", db, "other")
					p.run("mkdir", "-p", db, "later")
				}
				if successor == "committed" {
					p.run("stat", db, "dir")
				}
				if logs, _ := filepath.Glob(filepath.Join(dir, db+"-wal")); logs != nil {
					t.Error("the log is still there")
				}
			})
		}
	}
}

// followAdvice runs the command that the refusal of a database names, and returns its output.
func (p program) followAdvice(db, want string) string {
	p.t.Helper()
	_, _, refusal := p.try(nil, "ls", db)
	if refusal == nil {
		p.t.Fatal("it was not refused")
	}
	_, advice, _ := strings.Cut(refusal.Error(), "run stardust ")
	if strings.TrimSpace(advice) != want+" "+db {
		p.t.Fatalf("%v; want the advice %q", refusal, want)
	}
	out, _, _ := p.try(nil, strings.Fields(advice)...) // a salvage that has lost anything exits with 1
	return string(out)
}
