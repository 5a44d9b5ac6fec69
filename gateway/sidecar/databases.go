package sidecar

import (
	"context"
	"fmt"
	"html"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/slatedb"
)

// databasePolicy is the policy of a sidecar that mirrors SlateDB: a singleDatabasePolicy or a multiDatabasePolicy.
type databasePolicy interface {
	mirror.Policy
	Retention() *mirror.Retention
	Err() error
	Notice() string
	OtherRoots() int64
	// hasDatabase reports whether a database is known to exist.
	hasDatabase(mirror.Handle) bool
	// warmAtStart processes the newest manifest of each database that the options name.
	warmAtStart(context.Context, mirror.Handle) error
	// describe adds the databases to a status.
	describe(*Status)
}

// singleDatabasePolicy is the policy of a sidecar that mirrors a single SlateDB, because Options.Databases
// is not set.
type singleDatabasePolicy struct {
	*slatedb.Policy
	isNamed bool
}

func (p singleDatabasePolicy) hasDatabase(mirror.Handle) bool { return p.Status().ManifestID != 0 }

func (p singleDatabasePolicy) OtherRoots() int64 { return p.Status().OtherRoots }

func (p singleDatabasePolicy) warmAtStart(ctx context.Context, handle mirror.Handle) error {
	if !p.isNamed {
		return nil
	}
	return p.Warm(ctx, handle)
}

func (p singleDatabasePolicy) describe(status *Status) {
	status.Database = new(statusOfDatabase(p.Status()))
}

// multiDatabasePolicy is the policy of a sidecar that mirrors the SlateDBs which Options.Databases
// selects.
type multiDatabasePolicy struct {
	*slatedb.MultiPolicy
	hasPattern bool
}

// hasDatabase reports whether any database is mirrored. It counts the copies of an earlier run too,
// since the manifest of a database that only matches a pattern is not read until a client asks for
// it.
func (p multiDatabasePolicy) hasDatabase(handle mirror.Handle) bool {
	return p.HasManifest() || p.hasPattern && handle.Stats().Objects > 0
}

// warmAtStart warms the selected databases. It returns no error of a single database, which must
// not keep the others from being ready. The policy reports such an error, and tries again.
func (p multiDatabasePolicy) warmAtStart(ctx context.Context, handle mirror.Handle) error {
	_ = p.WarmNamed(ctx, handle)
	return ctx.Err()
}

func (p multiDatabasePolicy) describe(status *Status) {
	status.Databases = []DatabaseStatus{}
	for _, known := range p.Databases() {
		d := statusOfDatabase(known.PolicyStatus)
		d.Idle = known.Idle
		status.Databases = append(status.Databases, d)
	}
}

func statusOfDatabase(known slatedb.PolicyStatus) DatabaseStatus {
	return DatabaseStatus{
		Root: known.Root.String(), RootKnown: known.RootKnown, ManifestID: known.ManifestID,
		Checkpoints: known.Checkpoints, Retained: known.Retained, Error: errorText(known.Err),
	}
}

// newDatabasePolicy returns the policy of a sidecar that mirrors one or more SlateDBs.
func (o *Options) newDatabasePolicy(each *slatedb.PolicyOptions) (databasePolicy, error) {
	if o.Databases == nil {
		return singleDatabasePolicy{slatedb.NewPolicy(each), each.Root != nil}, nil
	}
	policy, err := slatedb.NewMultiPolicy(*o.Databases, each)
	if err != nil {
		return nil, fmt.Errorf("sidecar: %w", err)
	}
	return multiDatabasePolicy{policy, slices.ContainsFunc(o.Databases.Roots, slatedb.IsPattern)}, nil
}

// renderDatabases returns the status page's list of Status.Databases.
func renderDatabases(databases []DatabaseStatus, namesHidden bool) string {
	if databases == nil {
		return ""
	}
	if len(databases) == 0 {
		return renderDatabase(&DatabaseStatus{}, namesHidden)
	}
	var b strings.Builder
	b.WriteString(`<section class="box"><h2>Databases</h2>
<table id="databases">
  <tr><th scope="col">Root</th><th scope="col">State</th><th scope="col" class="n">Manifest</th><th scope="col" class="n">SSTs retained</th></tr>
`)
	for _, d := range databases {
		state := "<td>active</td>"
		switch {
		case d.Error != "":
			state = `<td class="bad">` + html.EscapeString(d.Error) + "</td>"
		case d.Idle:
			state = `<td class="soft">idle</td>`
		}
		fmt.Fprintf(&b, `  <tr><td class="path">%s</td>%s<td class="n">%d</td><td class="n">%s</td></tr>
`, renderRoot(d.Root, namesHidden), state, d.ManifestID, humanize.Comma(int64(d.Retained)))
	}
	b.WriteString("</table></section>")
	return b.String()
}
