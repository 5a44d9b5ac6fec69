package payload

import (
	"context"
	"crypto/sha256"
	"hash"

	"github.com/stardustdb/stardust/internal/base/filesize"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Join returns a draft of the concatenation of published payloads. The draft reuses their chunks
// (docs/design/decisions/chunks.md). Join reads every part, to compute the digest of the whole. It waits for memory
// that other callers hold, as a waiting upload does. The caller must either publish the draft and call
// CloseAfterCommit, or call Abandon.
func (s *Store) Join(ctx context.Context, parts []catalog.Payload) (*Draft, error) {
	var size int64
	for i := range parts {
		if err := filesize.Check(size, parts[i].Size); err != nil {
			return nil, err
		}
		size += parts[i].Size
	}
	if err := s.memory.checkWithinLimit(chunk.Max+chunk.Min, "joining payloads"); err == nil {
		ctx = withWaitForMemory(ctx)
	}
	if err := s.drainingSlots.take(ctx); err != nil {
		return nil, err
	}
	defer s.drainingSlots.release()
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
	j := joiner{draft: newDraft(s), payloadHash: sha256.New(), remainder: short.data[:0]}
	if err = j.join(ctx, parts, b.data[:chunk.Max]); err != nil {
		j.draft.Abandon()
		return nil, err
	}
	return j.draft, nil
}

// joiner holds the state of one call of Store.Join.
type joiner struct {
	draft       *Draft
	payloadHash hash.Hash
	remainder   []byte // pending bytes, fewer than chunk.Min; only the payload's last chunk may be so short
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
			return s.explainIfForgotten(ctx, &parts[i], err)
		}
		j.draft.published.Size += parts[i].Size
	}
	j.payloadHash.Sum(j.draft.published.Digest[:0])
	if err := j.flush(ctx); err != nil {
		return err
	}
	return j.draft.repairDuplicatePayload(ctx, buffer)
}

// add appends a part's chunk to the draft. The chunk is reused unchanged, unless it is shorter than chunk.Min or
// must fill up j.remainder.
func (j *joiner) add(ctx context.Context, c *catalog.Chunk, data []byte) error {
	j.payloadHash.Write(data)
	if len(j.remainder) == 0 && len(data) >= chunk.Min {
		if j.draft.store.holder != nil { // the holder's draft can use only chunks that were sent to it
			return j.draft.addChunk(ctx, j.draft.reservePosition(), c.Digest, data)
		}
		j.draft.addExistingChunk(j.draft.store.describeIntact(ctx, c))
		return nil
	}
	if missing := chunk.Min - len(j.remainder); len(data) >= missing {
		j.remainder, data = append(j.remainder, data[:missing]...), data[missing:]
		if err := j.flush(ctx); err != nil {
			return err
		}
	}
	if len(data) < chunk.Min {
		j.remainder = append(j.remainder, data...)
		return nil
	}
	return j.draft.addChunk(ctx, j.draft.reservePosition(), digest.Of(data), data)
}

// flush adds j.remainder to the draft as a chunk, unless the remainder is empty.
func (j *joiner) flush(ctx context.Context) error {
	if len(j.remainder) == 0 {
		return nil
	}
	data := j.remainder
	j.remainder = j.remainder[:0]
	return j.draft.addChunk(ctx, j.draft.reservePosition(), digest.Of(data), data)
}
