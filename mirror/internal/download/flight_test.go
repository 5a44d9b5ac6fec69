package download

import (
	"context"
	"errors"
	"testing"

	"github.com/stardustdb/stardust/mirror/internal/local"
)

func newFlight(force bool) *Flight {
	return &Flight{done: make(chan struct{}), waiterCount: 1, force: force, cancelTicket: func() {}}
}

func TestNobodyJoinsAFlightThatIsOverOrLeft(t *testing.T) {
	none := func(*Flight) { t.Error("promoted") }
	ended := newFlight(false)
	ended.end(nil, nil, func() {
		if ended.join(newFlight(false), none) {
			t.Error("joined a flight whose outcome is known")
		}
	})
	left := newFlight(false)
	left.Leave(nil)
	if left.join(newFlight(false), none) {
		t.Error("joined a flight that everybody left")
	}
	if left.begin(func() {}, nil) || !errors.Is(left.err, context.Canceled) {
		t.Error("a flight that everybody left began")
	}
}

func TestAForcedNewcomerForcesAFlightThatWaits(t *testing.T) {
	current := &local.Entry{}
	for name, c := range map[string]struct {
		join []*Flight
		want bool // to be downloaded although current is local
	}{
		"plain":  {[]*Flight{newFlight(false)}, false},
		"forced": {[]*Flight{newFlight(true)}, true},
	} {
		f := newFlight(false)
		for _, newcomer := range c.join {
			if !f.join(newcomer, func(*Flight) {}) {
				t.Fatalf("%s: did not join", name)
			}
		}
		if got := f.begin(func() {}, current); got != c.want {
			t.Errorf("%s: downloads %v", name, got)
		}
	}
}

func TestAFlightStopsWhenTheLastLeaves(t *testing.T) {
	f := newFlight(false)
	f.join(newFlight(false), func(*Flight) {})
	stopped := false
	f.begin(func() { stopped = true }, nil)
	f.cancelTicket = func() { t.Error("the turn had begun") }
	f.Leave(nil)
	if stopped {
		t.Error("stopped while one was interested")
	}
	f.Leave(nil)
	if !stopped {
		t.Error("goes on for nobody")
	}
}
