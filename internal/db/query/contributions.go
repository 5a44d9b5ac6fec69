package query

import (
	"iter"
	"slices"
)

// contributions are the pairs of a node and a number that an answer was added up from. A count has one pair for each
// match. Facets have a pair for each value of each match, and the number stands for the value.
//
// The pairs are divided into blocks by their entities, so that a corrected answer copies only the blocks that change.
// A pair takes four bytes: its entity's offset in the block, and then its number.
type contributions struct {
	blocks [][]uint32
	count  int64
	isFull bool // there were too many pairs, and all were dropped
}

const (
	offsetBits = 12
	numberBits = 32 - offsetBits
	// maxContributions and maxBlocks bound the memory that a search spends on an answer, to about 20 MiB.
	maxContributions, maxBlocks = 4 << 20, 1 << 16
)

func blockOf(entity int64) int64 { return entity >> offsetBits }

func unpack(block int64, pair uint32) (entity int64, number int) {
	return block<<offsetBits | int64(pair>>numberBits), int(pair & (1<<numberBits - 1))
}

// add adds a pair. In a result of [contributions.without], the entity must be one of those that were taken out.
func (c *contributions) add(entity int64, number int) {
	block := blockOf(entity)
	c.isFull = c.isFull || c.count == maxContributions || block < 0 || block >= maxBlocks || number >= 1<<numberBits
	if c.isFull {
		c.blocks = nil
		return
	}
	for int64(len(c.blocks)) <= block {
		c.blocks = append(c.blocks, nil)
	}
	c.blocks[block] = append(c.blocks[block], uint32(entity)<<numberBits|uint32(number)) // the shift drops the block's bits
	c.count++
}

// without returns the pairs of all other nodes, and leaves c as it is. It calls removed with each pair that it omits.
func (c *contributions) without(nodes *entitySet, removed func(entity int64, number int)) *contributions {
	rest := &contributions{blocks: slices.Clone(c.blocks), count: c.count}
	for unseen := nodes.entities; len(unseen) > 0 && blockOf(unseen[0]) < int64(len(c.blocks)); {
		block := blockOf(unseen[0])
		end, _ := slices.BinarySearch(unseen, (block+1)<<offsetBits)
		inBlock := entitySet{entities: unseen[:end]}
		rest.blocks[block] = slices.DeleteFunc(slices.Clone(c.blocks[block]), func(pair uint32) bool {
			entity, number := unpack(block, pair)
			isRemoved := inBlock.has(entity)
			if isRemoved {
				removed(entity, number)
				rest.count--
			}
			return isRemoved
		})
		unseen = unseen[end:]
	}
	return rest
}

// all yields the pairs, in no particular order.
func (c *contributions) all() iter.Seq2[int64, int] {
	return func(yield func(entity int64, number int) bool) {
		for block, pairs := range c.blocks {
			for _, pair := range pairs {
				if !yield(unpack(int64(block), pair)) {
					return
				}
			}
		}
	}
}

func (c *contributions) bytes() (sum int64) {
	const sliceBytes, pairBytes = 24, 4
	for _, pairs := range c.blocks {
		sum += sliceBytes + pairBytes*int64(cap(pairs))
	}
	return sum
}
