package engine

import (
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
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
	opCompact                       // Quick, Unattended; answered with Progress, and last with Compacted
	// opTurn has Patience and Forgets. It is answered with Turn; the guest sends Write, which is nil if it
	// has nothing; the last answer has Number, the revision. A holder that says LendsTurns also knows Local,
	// InTurn, NewTurn and Deadline, and its last answer has Deduplicated.
	opTurn
	// opHello has Shared, AsksForTurns and Awaited. It is answered with Shared and TakesEdits; holders up to release a38e37b7
	// answer with a Failure.
	opHello
	// Only a holder that takes edits knows the rest.
	opApply   // Change, Data, InTurn; answered with Result
	opChunk   // Draft, Digest; answered with Data
	opNeeds   // Reason, Needs
	opReserve // not answered
	// opForget has Decision, and is answered with Forgot. Only a holder that says TakesDecisions knows it.
	opForget
	opAlive // Idle; sent within an opResume, or an opTurn that has NewTurn
	// The readers of a live file send these, with Chunks, on a connection of their own.
	opFetch  // answered with Data
	opExpect // not answered
	// opErase has Path, Author and Deadline. It is answered with Erased twice: with the plan and no Op, and with the result.
	opErase
	// Holders up to release b3226886 answer these with a Failure.
	opResume // InTurn, Process, Idle; answered when the turn is over
	opHurry  // not answered
	// opCatchUp has Optional, and is answered with the same Op. The readers of a live file send it on their own
	// connection. It names a chunk, so that a holder of release b3226886 answers it as an opFetch.
	opCatchUp
	opFastCommits // On
	opOffer       // Draft; holders up to release b3226886 answer it with a Failure
)

// message is what a guest and its holder send each other.
type message struct {
	Op         operation
	Draft      uint64
	Digest     digest.Digest
	Data       []byte
	Outline    *payload.Outline
	Chunks     []catalog.ChunkRef
	Number     int64
	Quick      bool
	Optional   bool
	On         bool
	Unattended bool          // in any call; see commit.Unattended
	Patience   time.Duration // zero asks for an exclusive turn
	Forgets    bool
	Local      bool      // see commit.Write
	Deadline   time.Time // of the wait for a turn, or zero
	// NewTurn numbers a turn that a batch keeps until it cancels the call. The answer and the commit have the turn's
	// id in InTurn. If either process is of release b3226886, the commit has that number instead.
	NewTurn, InTurn commit.TurnID
	Process         int           // of a turn's owner
	Idle            time.Duration // see commit.Activity
	AsksForTurns    bool          // see oldRetries
	// Shared says of a holder that it expects a guest to take over when it ends, and of a guest that it will.
	Shared         bool
	TakesEdits     bool
	TakesDecisions bool
	LendsTurns     bool
	// TakesContent says of a holder that it knows a change's Contents, commit.Glob and commit.AsBefore.
	TakesContent bool
	TakesPages   bool // see commit.Page
	// Erases says of a holder that it knows opErase, and checks the tables for a Decision.
	Erases bool
	// Cuts says of a holder that it knows catalog.Also.Cut, and Expired in an opErase.
	Cuts bool
	// KnowsFastCommits says of a holder that it knows opFastCommits.
	KnowsFastCommits bool
	// Awaited has the payloads that the guest has published, and may yet name; see inUse.fresh.
	Awaited map[digest.Digest]int64
	Reason  string
	Needs   []Need

	Change *guestChange
	Result *commit.Result

	Decision *decision
	Forgot   carriedOut

	Path, Author string
	Expired      bool
	Erased       Erased

	Turn      *turn
	Write     *guestWrite
	Progress  *CompactProgress
	Compacted CompactReport
	// Deduplicated says for each of a Write's Drafts whether an equal payload was published already.
	Deduplicated []bool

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
	Scratch  int64 // the lease of the one that holds the drafts, or zero

	own []*payload.Draft // the guest's side of Drafts, which is not sent
}

// guestChange is a [Change] on its way to the holder.
type guestChange struct {
	Edits    commit.Edits
	Drafts   []editDraft
	Contents []editContent
	Inline   bool // the message's Data are the change's Bytes
	Author   string
	Deadline time.Time // or zero
	Receipt  *receipt
}

// editDraft says which draft the edit with an index brings.
type editDraft struct {
	Index  int
	Number uint64
}

// editContent is the content that the edit with an index brings.
type editContent struct {
	Index int
	Data  []byte
}

// guestForget is what a guest has chosen to keep.
type guestForget struct {
	Keep    []int64
	Also    catalog.Also
	Unnamed bool
	Detach  bool

	cuts bool // as in forgetting; it is not sent
}

// failure is a status.Error, with its cause as text. For a guest that sends edits, it may also be a refusal.
type failure struct {
	Status               status.Status
	Code, Message, Cause string

	Refusal *tree.RefusedError
	Edit    int // the position of the edit that is refused, from 1; or zero
}
