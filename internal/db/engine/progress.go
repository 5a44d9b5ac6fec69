package engine

// ChunkProgress reports the progress of a pass over all chunks.
type ChunkProgress struct {
	Chunks, TotalChunks int64
	Bytes, TotalBytes   int64
}

// step counts a chunk of a size and tells report, which may be nil.
func (p *ChunkProgress) step(size int64, report func(ChunkProgress)) {
	p.Chunks++
	p.Bytes += size
	if report != nil {
		report(*p)
	}
}
