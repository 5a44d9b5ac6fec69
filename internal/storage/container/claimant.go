package container

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

// claimant is what a claim's file holds, as JSON.
type claimant struct {
	system.Site
	Holder Holder `json:"holder"` // who made the claim, for messages
	Path   string `json:"path"`   // of the database, as that process has it
	Writes bool   `json:"writes"` // that process is a writer
}

// claimSize is the length of every claim, so that a size that a machine has cached cuts none short.
const claimSize = 8 << 10

// unwrittenTimeout is how long a claim must stay unreadable for its maker to count as dead.
const unwrittenTimeout = 5 * time.Second

func (c *claimant) writeTo(w io.Writer) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	padded := bytes.Repeat([]byte{' '}, claimSize)
	copy(padded, text)
	_, err = w.Write(padded)
	return err
}

// readClaimant reads a claim. It returns the zero value for one that is not written yet.
func readClaimant(path string) (c claimant, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return c, err
	}
	if !system.IsRegular(info) || info.Size() > claimSize {
		return c, fmt.Errorf("%w: %s is an unrelated file; move it away", ErrOccupied, path)
	}
	f, err := system.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, claimSize))
	if err != nil || json.Unmarshal(text, &c) != nil {
		return claimant{}, err
	}
	return c, nil
}

// awaitClaimant is readClaimant, and gives a claim's maker the time to write it.
func awaitClaimant(path string) (c claimant, err error) {
	_ = retry(unwrittenTimeout, nil, func() error {
		c, err = readClaimant(path)
		if err == nil && c == (claimant{}) {
			return errLockTaken
		}
		return nil
	})
	return c, err
}
