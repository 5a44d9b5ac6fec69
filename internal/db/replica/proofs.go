package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// settingProofs lists the proofs that a clone or a replay has taken over from its source.
const settingProofs = "proofs"

// MaxProofs is how many proofs a file keeps: those of the newest transactions.
const MaxProofs = 4096

// Proof says that the file has had a transaction, although its own rows and journal may no longer show that.
type Proof struct {
	Transaction int64
	// Sum is the [catalog.ShortHash] of the transaction's record, or of a part that identifies the transaction.
	Sum uint64
}

// Proofs returns what AddProofs has stored.
func (d *DB) Proofs(ctx context.Context) ([]Proof, error) { return ask(ctx, d, readProofs) }

// AddProofs stores proofs durably. It makes no commit.
func (d *DB) AddProofs(ctx context.Context, proofs []Proof) error {
	if len(proofs) == 0 {
		return nil
	}
	return d.aside(ctx, false, func(tx *catalog.Tx) error {
		all, err := readProofs(&tx.View)
		if err != nil {
			return err
		}
		all = append(all, proofs...)
		slices.SortFunc(all, func(a, b Proof) int {
			return cmp.Or(cmp.Compare(a.Transaction, b.Transaction), cmp.Compare(a.Sum, b.Sum))
		})
		all = slices.Compact(all)
		var list strings.Builder
		for _, p := range all[max(0, len(all)-MaxProofs):] {
			list.WriteString(p.text())
		}
		return tx.SetSetting(settingProofs, list.String())
	})
}

// text returns the proof's part of the setting. It has a space at each end, so that it can be searched for.
func (p Proof) text() string { return fmt.Sprintf(" %d:%x ", p.Transaction, p.Sum) }

func hasProof(v *catalog.View, p Proof) (bool, error) {
	list, err := v.Setting(settingProofs)
	return strings.Contains(list, p.text()), err
}

func readProofs(v *catalog.View) (proofs []Proof, _ error) {
	list, err := v.Setting(settingProofs)
	for text := range strings.FieldsSeq(list) {
		var p Proof
		_, malformed := fmt.Sscanf(text, "%d:%x", &p.Transaction, &p.Sum)
		if malformed == nil {
			proofs = append(proofs, p)
		}
	}
	return proofs, err
}

// settingRenumbered lists the fingerprints of remotes' states whose last commits a replay has given other numbers.
const settingRenumbered = "renumbered"

// maxRenumbered is how many of those a file keeps.
const maxRenumbered = 64

// RenumberedStates returns what SetRenumberedStates has stored.
func (d *DB) RenumberedStates(ctx context.Context) (fingerprints []uint64, _ error) {
	list, err := ask(ctx, d, func(v *catalog.View) (string, error) { return v.Setting(settingRenumbered) })
	for text := range strings.FieldsSeq(list) {
		fingerprint, malformed := strconv.ParseUint(text, 16, 64)
		if malformed == nil {
			fingerprints = append(fingerprints, fingerprint)
		}
	}
	return fingerprints, err
}

// SetRenumberedStates durably stores the last 64 of some fingerprints. It makes no commit.
func (d *DB) SetRenumberedStates(ctx context.Context, fingerprints []uint64) error {
	var list []string
	for _, fingerprint := range fingerprints[max(0, len(fingerprints)-maxRenumbered):] {
		list = append(list, strconv.FormatUint(fingerprint, 16))
	}
	return d.aside(ctx, false, func(tx *catalog.Tx) error { return tx.SetSetting(settingRenumbered, strings.Join(list, " ")) })
}
