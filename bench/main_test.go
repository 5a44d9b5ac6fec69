package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestTheRunGoesOnPastAFailureAndAMissingPeer(t *testing.T) {
	b := &bench{ctx: t.Context(), top: t.TempDir()}
	failed := b.runCases([]benchCase{
		{"one", func(*bench) error { return errors.New("a | b\nc") }},
		{"two", func(b *bench) error { b.installed(peer{name: "no-such-peer"}); return nil }},
		{"three", func(b *bench) error { b.add(row{what: "speed", ratio: 2, bar: 1}); return nil }},
	})
	got := table(b.rows)
	for _, want := range []string{`| FAILED | a \| b c |`, "| not measured | no-such-peer is not installed", "| three | speed | 2.00 | ≥ 1 | met |"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if !slices.Equal(failed, []string{"one"}) {
		t.Errorf("failed: %q", failed)
	}
}
