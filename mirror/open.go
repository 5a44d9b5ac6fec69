package mirror

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// LockName is the file that marks a directory as a mirror's (RFC 0034,
// Filesystem layout).
const LockName = local.LockName

// Open opens the directory dir as a Mirror of remote that keeps what policy says
// (ObjectStoreMirrorBuilder in RFC 0034). It makes the directory when it is
// missing, takes its lock, cleans it up, and starts the remote scan and
// Policy.Run (RFC 0034, Startup). A relative dir counts from the working
// directory. nil options are the defaults. ctx bounds Open only; the caller
// closes the Mirror, and the remote afterwards.
//
// It returns [InvalidConfig] for an invalid option, a directory in use by
// another mirror, of another or an unknown remote, or of a newer format, all of which it
// leaves as they are, and [Local] when the directory cannot be made or read.
func Open(ctx context.Context, dir string, remote objectstore.Store, policy Policy, options *Options) (*Mirror, error) {
	invalid := func(err error) error {
		return (&Mirror{name: "mirror in " + dir}).fail(objectstore.OpOpen, "", err)
	}
	message := ""
	switch {
	case dir == "":
		message = "the local directory has no name"
	case remote == nil:
		message = "there is no remote store"
	case policy == nil:
		message = "there is no policy"
	}
	if message != "" {
		return nil, invalid(&InvalidConfig{Message: message})
	}
	if options != nil {
		if err := options.check(); err != nil {
			return nil, invalid(err)
		}
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, invalid(local.Fail("find the directory", "", err))
	}
	m := assemble(dir, remote, policy, options.normalize(remote))
	if err := m.options.VFS.MkdirAll(dir); err != nil {
		return nil, invalid(local.Fail("make the directory", "", err))
	}
	adopt := options != nil && options.Identity != ""
	m.lock, err = local.Lock(m.options.VFS, filepath.Join(dir, local.LockName), m.options.Identity, adopt)
	if err != nil {
		if refused, ok := errors.AsType[*local.RefusedError](err); ok {
			err = &InvalidConfig{Message: refused.Message, Source: refused.Source}
		}
		return nil, invalid(err)
	}
	m.guard.Hold(m.lock)
	rest, err := m.recover(ctx)
	if err != nil {
		m.local.Files.Close()
		return nil, errors.Join(invalid(err), m.lock.Close())
	}
	m.run(rest)
	return m, nil
}

// recover reads the directory. What is left to clean up is in the recovery
// returned.
func (m *Mirror) recover(ctx context.Context) (*local.Recovery, error) {
	r, err := m.local.Recover(ctx)
	if err != nil {
		return nil, err
	}
	if r.Result.FromIndex == r.Result.Recovered && r.Result.Invalid+r.Result.Unreadable == 0 {
		// The index on disk is as good as the one that would be written.
		_, _, changes := m.local.Index.Totals()
		m.savedIndex.Store(changes)
	}
	trust := local.Unconfirmed
	if len(r.Markers) > 0 {
		trust = local.Suspect
	}
	if m.options.ConfirmRecovered {
		for _, x := range m.local.Index.All() {
			if m.confirms(x.Path) {
				m.local.Index.SetTrust(x.Entry, trust)
			}
		}
	}
	m.startup = r.Result
	m.logger.Info("mirror is open", "directory", m.local.Dir, "remote", m.options.Identity,
		"recovered", r.Result.Recovered, "from_index", r.Result.FromIndex,
		"invalid", r.Result.Invalid, "unreadable", r.Result.Unreadable, "temporary", r.Result.Temporary)
	if m.options.DiskTimeout > 0 { // only now: a slow start is better than none
		m.local.Bound(m.options.DiskTimeout, m.options.MaxCopyDelay)
	}
	r.Announce()
	return r, nil
}

// run starts the background work.
func (m *Mirror) run(rest *local.Recovery) {
	ctx, cancel := context.WithCancel(context.Background())
	m.stop = cancel
	if rest.Unfinished() {
		m.background.Go(func() { rest.Finish(ctx) })
	}
	if !m.options.WithoutRemoteScan {
		m.background.Go(func() { m.scanner.loop(ctx, m.options.RemoteScanInterval) })
	}
	if m.keeper != nil {
		m.background.Go(func() { m.keeper.run(ctx) })
	}
	if m.options.StreamMisses || m.options.Verify {
		m.background.Go(func() { m.drafts.Expire(ctx) })
	}
	if m.options.ConfirmRecovered && len(rest.Markers) > 0 {
		m.background.Go(func() { m.clearMarkers(ctx, rest.Markers) })
	}
	if m.options.ConfirmRecovered && m.local.Disk.Trails() {
		m.background.Go(func() { m.keepUnmarking(ctx) })
	}
	if m.options.RecreateDir {
		m.background.Go(func() { m.watchDir(ctx) })
	}
	m.background.Go(func() { m.keepIndex(ctx) })
	m.background.Go(func() { m.expireUploads(ctx) })
	m.background.Go(func() {
		if err := m.policy.Run(ctx, Handle{m}); err != nil && ctx.Err() == nil {
			m.logger.Error("the policy's background work ended", "error", err)
		}
	})
}
