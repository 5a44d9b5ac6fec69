package bucketformat

// Claim says which machine may write to the database through a plain Replicate. Each batch repeats the claim of the batch
// before it, so the head always has the current one. Like a lease, it is advisory. The zero value means that nobody has one.
type Claim struct {
	State  ClaimState
	Holder MachineID
	// Answers counts the holder's signs of life, modulo 256.
	Answers uint8
}

// MachineID identifies a database file on one machine.
type MachineID [4]byte

// ClaimState is a step in the handover of a database from one machine to another.
type ClaimState byte

// The states' values are stored in buckets, so they must never change.
const (
	Unclaimed  ClaimState = iota
	Held                  // the holder runs, or has died
	Pinged                // another machine wants a sign of life from the holder
	Requested             // another machine wants the database
	HandedOver            // the holder has stopped its writes and pushed them
)

// A claim takes the second half of a nonce: claimTag, the state, the answers and the holder.
const claimOffset, claimTag = 8, "\xffc"

// SetClaim stores a claim in the batch's nonce.
func (b *Batch) SetClaim(c Claim) {
	if c.State == Unclaimed {
		b.Nonce[claimOffset] = 0 // so that random bytes never pass for a claim
		return
	}
	copy(b.Nonce[claimOffset:], append(append([]byte(claimTag), byte(c.State), c.Answers), c.Holder[:]...))
}

// Claim returns what SetClaim has stored.
func (b *Batch) Claim() Claim {
	stored := b.Nonce[claimOffset:]
	state := ClaimState(stored[2])
	if string(stored[:2]) != claimTag || state == Unclaimed || state > HandedOver {
		return Claim{}
	}
	return Claim{State: state, Answers: stored[3], Holder: MachineID(stored[4:])}
}
