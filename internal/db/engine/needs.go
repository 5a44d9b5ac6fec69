package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// settingNeeds, followed by a reason, names the setting that lists the needs with that reason.
const settingNeeds = "needs/"

// Need is a revision that something outside the database refers to, until some time.
type Need struct {
	Revision int64     `json:"revision"`
	Until    time.Time `json:"until"`
}

// needs has the sources of needs that this process knows.
type needs struct {
	mu      sync.Mutex // held while they are asked and their answers stored
	sources map[*needSource]bool
}

type needSource struct {
	reason string
	ask    func() []Need
	unpins []func() // of an engine that cannot store its needs
}

// AddNeeds has ask consulted by UpdateNeeds, and so before every forget, until remove is called.
// Its last answer stays in the file, for the forgets of later processes.
func (e *Engine) AddNeeds(reason string, ask func() []Need) (remove func()) {
	n, source := e.needs, &needSource{reason: reason, ask: ask}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sources == nil {
		n.sources = make(map[*needSource]bool)
	}
	n.sources[source] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.sources, source)
		source.pin(e, nil)
	}
}

// UpdateNeeds asks the sources, and stores the answers that have changed. An engine that does not
// hold the file pins their revisions: it may be read-only, or have a holder of an earlier release.
func (e *Engine) UpdateNeeds(ctx context.Context) error {
	n := e.needs
	n.mu.Lock()
	defer n.mu.Unlock()
	for source := range n.sources {
		list := source.ask()
		if e.Queue == nil || e.guest != nil {
			source.pin(e, list)
		} else {
			source.pin(e, nil) // those of the guest that it succeeds
		}
		if e.Queue == nil {
			continue
		}
		err := e.storeNeeds(ctx, source.reason, list)
		if err != nil && !errors.Is(err, errOldHolder) {
			return err
		}
	}
	return nil
}

// pin replaces the source's pins.
func (s *needSource) pin(e *Engine, list []Need) {
	old := s.unpins
	s.unpins = nil
	for _, need := range list {
		s.unpins = append(s.unpins, e.Pin(need.Revision))
	}
	for _, unpin := range old {
		unpin()
	}
}

func (e *Engine) storeNeeds(ctx context.Context, reason string, list []Need) error {
	name, value := settingNeeds+reason, ""
	if len(list) > 0 {
		text, err := json.Marshal(list)
		if err != nil {
			return err
		}
		value = string(text)
	}
	var old string
	err := e.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		old, err = v.Setting(name)
		return err
	})
	if err != nil || old == value {
		return err
	}
	if e.guest != nil {
		_, err = e.guest.link.ask(ctx, &message{Op: opNeeds, Reason: reason, Needs: list})
		return err
	}
	_, err = e.Queue.Commit(ctx, commit.Write{Local: true, Plan: func(p *commit.Plan) error {
		if value == "" {
			return p.Tx().RemoveSetting(name)
		}
		return p.Tx().SetSetting(name, value)
	}})
	return err
}

// storedNeeds returns the needs that have not ended, as pins.
func storedNeeds(v *catalog.View, now time.Time) (pins []retain.Pin, err error) {
	err = v.Settings(settingNeeds, func(reason, value string) error {
		var list []Need
		if err := json.Unmarshal([]byte(value), &list); err != nil {
			return fmt.Errorf("%w: setting %q: %w", catalog.ErrCorrupt, settingNeeds+reason, err)
		}
		for _, need := range list {
			if now.Before(need.Until) {
				pins = append(pins, retain.Pin{First: need.Revision, Last: need.Revision, Reason: reason, Brief: true})
			}
		}
		return nil
	})
	return pins, err
}
