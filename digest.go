package stardust

import (
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/dust"
)

// Digest is the SHA-256 of a payload's or a chunk's bytes: a comparable array
// of 32 bytes. Its String and its text form are 64 lower-case hexadecimal
// digits; in JSON it is {"#sha256": "…"} with those digits, and a plain string
// of digits is read, too.
type Digest = digest.Digest

// ParseDigest reads a digest from 64 hexadecimal digits in either case. It
// returns an error of StatusInvalidArgument for anything else.
func ParseDigest(s string) (Digest, error) {
	d, err := digest.Parse(s)
	return d, withOp("digest", err)
}

// documentDigest returns the digest as documents show it: {#sha256 hex}.
func documentDigest(d Digest) dust.Value {
	return dust.NewObject(dust.Member{Name: digest.Member, Value: dust.NewString(d.String())})
}
