package main

import (
	"fmt"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// carried is a report of push, pull or clone as --json prints it.
type carried struct {
	Revision     int64  `json:"revision"`
	Transactions int64  `json:"transactions"`
	Payloads     int64  `json:"payloads"`
	Chunks       int64  `json:"chunks"`
	Bytes        int64  `json:"bytes"`
	Stored       int64  `json:"stored"`
	Identity     string `json:"identity,omitempty"`
	Unpushed     bool   `json:"unpushed,omitempty"`
	Forgot       bool   `json:"forgot,omitempty"`
}

func carriedReport(r *bucketdb.Report) carried {
	return carried{r.Revision, r.Transactions, r.Payloads, r.Chunks, r.Bytes, r.Stored, r.Identity, r.Unpushed, r.Forgot}
}

// carry runs a push, pull or clone with a bar, and says what it did.
func carry(e *env, label, did string, other open.Place, asJSON bool, run func(func(bucketdb.Progress)) (*bucketdb.Report, error)) error {
	b := e.NewBar(label, 0)
	report, err := run(showProgress(b))
	b.Done(report.Bytes)
	if err != nil {
		return err
	}
	if report.ForgottenSince {
		e.Notice("the bucket has forgotten some of this since, and a pull would erase it here too; to keep it, export it, or push the file to a new remote")
	}
	if asJSON {
		return e.PrintJSON(carriedReport(report))
	}
	e.Println(carriedText(label, did, e.Name(open.Redacted(other.Text)), report))
	return nil
}

func showProgress(b *ui.Bar) func(bucketdb.Progress) {
	return func(p bucketdb.Progress) {
		if p.Chunks > 0 {
			b.SetTotal(p.Bytes / p.Chunks * max(p.Chunks, p.TotalChunks)) // as if they were all alike
		}
		b.Set(p.Bytes)
	}
}

func carriedText(label, did, other string, r *bucketdb.Report) string {
	switch {
	case r.Batches == 0 && label == "clone" && r.Revision == 0:
		return fmt.Sprintf("Cloned %s, which has no commits so far: the new file is empty.", other)
	case r.Batches == 0 && label == "clone": // everything was there when the last one was interrupted
		return fmt.Sprintf("Cloned %s, up to revision %d.", other, r.Revision)
	case r.Unpushed:
		return fmt.Sprintf("Nothing to pull: %s ends at revision %d, and lacks the file's later ones; stardust push sends them.", other, r.Revision)
	case r.Batches == 0:
		return fmt.Sprintf("Nothing to %s: it is the same as %s, at revision %d.", label, other, r.Revision)
	}
	preposition := map[string]string{"push": "to", "pull": "from", "clone": "of"}[label]
	text := fmt.Sprintf("%s %s with %s (%s", did, ui.Plural(r.Transactions, "transaction", "transactions"),
		ui.Plural(r.Chunks, "chunk", "chunks"), ui.Size(r.Bytes))
	if r.Bytes > 1<<20 && r.Stored < r.Bytes {
		text += ", " + ui.Size(r.Stored) + " in packs"
	}
	text += fmt.Sprintf(") %s %s, up to revision %d", preposition, other, r.Revision)
	if r.Forgot && label != "clone" {
		text += ", and what was forgotten"
	}
	return text + "."
}
