package payload

import (
	"context"
	"crypto/sha256"
	"hash"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Join makes a draft of published payloads, one after the other, out of the chunks that they
// have (docs/design/decisions/chunks.md). It reads them all, for the digest of the whole. The caller publishes
// the draft and settles it, or abandons it. It waits for memory as a waiting upload does.
func (s *Store) Join(ctx context.Context, parts []catalog.Payload) (*Draft, error) {
	if err := s.memory.canHold(chunk.Max+chunk.Min, "joining payloads"); err == nil {
		ctx = withWaiting(ctx)
	}
	if err := s.draining.take(ctx); err != nil {
		return nil, err
	}
	defer s.draining.release()
	b, err := s.memory.get(ctx, chunk.Max, "joining payloads")
	if err != nil {
		return nil, err
	}
	defer s.memory.put(b)
	short, err := s.memory.get(ctx, chunk.Min, "joining payloads")
	if err != nil {
		return nil, err
	}
	defer s.memory.put(short)
	j := joiner{draft: newDraft(s), whole: sha256.New(), short: short.data[:0]}
	if err = j.join(ctx, parts, b.data[:chunk.Max]); err != nil {
		j.draft.Abandon()
		return nil, err
	}
	return j.draft, nil
}

// joiner is one Join under way.
type joiner struct {
	draft *Draft
	whole hash.Hash
	short []byte // too few bytes for a chunk, unless they are the last
}

func (j *joiner) join(ctx context.Context, parts []catalog.Payload, buffer []byte) error {
	s := j.draft.store
	for i := range parts {
		err := s.eachChunk(ctx, &parts[i], func(c *catalog.Chunk, _ int64) error {
			if err := s.ReadChunk(ctx, c.ID, buffer[:c.Size]); err != nil {
				return err
			}
			return j.add(ctx, c, buffer[:c.Size])
		})
		if err != nil {
			return s.gone(ctx, &parts[i], err)
		}
		j.draft.published.Size += parts[i].Size
	}
	j.whole.Sum(j.draft.published.Digest[:0])
	if err := j.flush(ctx); err != nil {
		return err
	}
	return j.draft.heal(ctx, buffer)
}

// add takes a chunk as it is, unless it is short or must fill up a short one before it.
func (j *joiner) add(ctx context.Context, c *catalog.Chunk, data []byte) error {
	j.whole.Write(data)
	if len(j.short) == 0 && len(data) >= chunk.Min {
		if j.draft.store.holder != nil { // which knows only the chunks that it was sent
			return j.draft.add(ctx, j.draft.reserve(), c.Digest, data)
		}
		j.draft.addStored(c)
		return nil
	}
	if missing := chunk.Min - len(j.short); len(data) >= missing {
		j.short, data = append(j.short, data[:missing]...), data[missing:]
		if err := j.flush(ctx); err != nil {
			return err
		}
	}
	if len(data) < chunk.Min {
		j.short = append(j.short, data...)
		return nil
	}
	return j.draft.add(ctx, j.draft.reserve(), digest.Of(data), data)
}

// flush makes a chunk of the short bytes, if there are any.
func (j *joiner) flush(ctx context.Context) error {
	if len(j.short) == 0 {
		return nil
	}
	data := j.short
	j.short = j.short[:0]
	return j.draft.add(ctx, j.draft.reserve(), digest.Of(data), data)
}
