package engine

import (
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/status"
)

// messageVersion must be raised with any change to a message that the other side could
// misunderstand; fields that it does not know, it ignores. Processes of different versions do not meet.
const messageVersion = 1

// operation is what a guest's call asks for.
type operation byte

const (
	opKeep     operation = iota + 1 // Draft, Digest, Data; answered with Number, the stored bytes
	opComplete                      // Draft, Outline
	opAbandon                       // Draft; not answered
	opPin                           // Number, a revision; lasts until it is canceled. Only guests of release 812e4774 send it
	opCompact                       // Quick; answered with Progress, and last with Compacted
	// opTurn has Patience and Forgets. It is answered with Turn; the guest sends Write, which is nil if it
	// has nothing; the last answer has Number, the revision.
	opTurn
	opHello // answered with Shared; holders up to release a38e37b7 answer with a Failure
)

// message is what a guest and its holder send each other.
type message struct {
	Op       operation
	Draft    uint64
	Digest   digest.Digest
	Data     []byte
	Outline  *payload.Outline
	Number   int64
	Quick    bool
	Patience time.Duration
	Forgets  bool
	Shared   bool // the holder expects a guest to take over when it ends

	Turn      *turn
	Write     *guestWrite
	Progress  *CompactProgress
	Compacted CompactReport

	Late    bool // see commit.ErrLate
	Failure *failure
}

// turn says what the holder's clients still need, to a guest that forgets.
type turn struct {
	Revisions []int64                 // for processes of release 812e4774, which neither take nor see pins
	Payloads  map[int64]digest.Digest // by row
}

// guestWrite is one commit of a guest.
type guestWrite struct {
	Proposal commit.Proposal
	Drafts   []uint64 // to publish
	Forget   *guestForget
}

// guestForget is what a guest has chosen to keep.
type guestForget struct {
	Keep    []int64
	Also    catalog.Also
	Unnamed bool
	Detach  bool
}

// failure is a status.Error, with its cause as text.
type failure struct {
	Status               status.Status
	Code, Message, Cause string
}
