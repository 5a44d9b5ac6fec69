package engine

import (
	"cmp"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// DepartForOthers is Depart for a forget that another machine has made. That machine could not know
// which content was just uploaded here and still waits for its name. Such content is published again
// ahead of the next write, as if it had been uploaded after the forget.
func (e *Engine) DepartForOthers(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	scratched, err := e.scratched(&tx.View)
	if err != nil {
		return err
	}
	for i := range payloads {
		waits, temporary, err := e.inUse.awaits(&tx.View, &payloads[i], scratched[payloads[i].Digest])
		if err == nil && waits {
			err = e.republish(tx, &payloads[i], temporary)
		}
		if err != nil {
			return err
		}
	}
	return e.Depart(tx, payloads, chunks)
}

// awaits reports whether a payload waits for a name or is held by a scratch, and whether only the latter.
func (u *inUse) awaits(v *catalog.View, p *catalog.Payload, held bool) (waits, temporary bool, err error) {
	u.mu.Lock()
	since := cmp.Or(u.fresh[p.Digest], u.older[p.Digest])
	u.mu.Unlock()
	if since == 0 {
		return held, true, nil
	}
	named, err := v.NamedSince(p.ID, since)
	return held || !named, named, err
}

func (e *Engine) republish(tx *catalog.Tx, p *catalog.Payload, temporary bool) error {
	redraft, err := e.Payloads.Redraft(&tx.View, p)
	if err != nil {
		return err
	}
	tx.OnCommit(func() {
		d := redraft()
		write := commit.Write{Chunks: true, Local: true, Plan: func(p *commit.Plan) error {
			if err := p.Tx().SetTemporary(d.Digest(), temporary); err != nil {
				return err
			}
			return d.Publish(p.Tx())
		}}
		e.Queue.Ahead(write, func(err error) { settle(d, err) })
	})
	return nil
}
