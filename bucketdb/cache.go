package bucketdb

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/bucketdb/internal/rescue"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// cachedContent bounds the content in a cached replica, in bytes.
	cachedContent = 64 << 20
	// lockPoll is how often a process that waits for that replica tries again.
	lockPoll = 50 * time.Millisecond
)

// Cache is what a machine remembers of one URL: a replica for [OpenReplica], whether the database was
// encrypted, and commits that the bucket has lost. Any number of processes may use it at once.
//
// The replica has all tables and up to 64 MiB of content. Every write to it is live, so it is made again
// if anything is wrong with it. But one with commits that the bucket has lost may be their last copy. It
// is set aside until [Cache.Resend] or [Cache.GiveUp], or until the bucket comes back to it, as when disks take turns.
type Cache struct {
	// Dir is the directory for all URLs. It is made if it is missing. If it is empty, nothing is remembered.
	Dir string
	URL string
	// Endpoint tells apart the servers that one URL leads to in different environments; see [EndpointOf].
	Endpoint string
}

// EndpointOf returns what a store's name says about its server. That is nothing for a directory, or a
// provider's default server. It makes no request.
func EndpointOf(store objectstore.Store) string {
	name := store.String()
	if strings.HasPrefix(name, "file:") {
		return ""
	}
	_, parameters, _ := strings.Cut(name, "?")
	return parameters
}

func nameOf(url string) string {
	sum := sha256.Sum256([]byte(url))
	return hex.EncodeToString(sum[:16])
}

// dir returns the cache's directory. The first endpoint of a URL has the one that is named after the URL
// alone, which is where earlier releases look. Each other endpoint has one of its own.
func (c *Cache) dir() string {
	owner, err := os.ReadFile(c.ownerPath())
	if exists(c.ownDir()) || err == nil && string(owner) != nameOf(c.Endpoint) {
		return c.ownDir()
	}
	return filepath.Dir(c.ownerPath())
}

func (c *Cache) ownDir() string    { return filepath.Join(c.Dir, nameOf(c.URL+"\x00"+c.Endpoint)) }
func (c *Cache) ownerPath() string { return filepath.Join(c.Dir, nameOf(c.URL), "endpoint") }

// claim settles which directory is this endpoint's. It leaves a replica from an earlier release to
// the endpoint that has its database. If that fails, endpoints share a directory, which only costs time.
func (c *Cache) claim(ctx context.Context, store objectstore.Store) {
	if c.dir() == c.ownDir() || exists(c.ownerPath()) {
		return
	}
	_, err := standingOf(ctx, store, c.tables())
	if errors.Is(err, ErrOtherDatabase) {
		_ = os.Mkdir(c.ownDir(), 0o700)
		return
	}
	if err != nil && !provesNothing(err) {
		return
	}
	draft := c.ownerPath() + rand.Text()
	defer os.Remove(draft)
	if os.WriteFile(draft, []byte(nameOf(c.Endpoint)), 0o600) == nil {
		_ = newfile.Name(draft, c.ownerPath()) // unless another endpoint was first
	}
}

// tables is the directory of the replica and its side files.
func (c *Cache) tables() string { return filepath.Join(c.dir(), "tables") }

func replicaIn(dir string) string { return filepath.Join(dir, "replica") }

// File returns the path of the replica, or nothing if there is none. Others may open it for reading.
func (c *Cache) File() string {
	if c.Dir == "" || !exists(replicaIn(c.tables())) {
		return ""
	}
	return replicaIn(c.tables())
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// makeDir makes the URL's directory, which only the user can enter, and reports whether that worked.
func (c *Cache) makeDir() bool {
	return c.Dir != "" && os.MkdirAll(c.dir(), 0o700) == nil && os.Chmod(c.dir(), 0o700) == nil
}

// cachedOptions returns the options of a cached replica, which has its bucket's keys and is never waited for.
func cachedOptions(options stardust.Options, store objectstore.Store) *stardust.Options {
	options.MustExist, options.Guest, options.LockTimeout, options.Encryption = true, false, 0, nil
	encrypted, ok := store.(*EncryptedStore)
	if ok {
		options.Encryption = &stardust.Encryption{Like: encrypted}
	}
	return &options
}

// A stamp has the size, times and inode with which the replica was last closed. A replica without a
// matching one, as a killed writer leaves it, is checked in full before it is used.
func (c *Cache) stampPath() string { return filepath.Join(c.tables(), "checksum") }

// state returns what a stamp would say now, or nothing.
func (c *Cache) state() string {
	info, err := os.Stat(replicaIn(c.tables()))
	if err != nil {
		return ""
	}
	s := localfs.StatOf(info)
	return fmt.Sprintln(s.Size, s.MTime.UnixNano(), s.CTime, s.Inode)
}

func (c *Cache) stamp() {
	_ = os.WriteFile(c.stampPath(), []byte(c.state()), 0o600) // or else the replica is checked
}

// unstamp removes the stamp, and reports whether it vouched for the replica.
func (c *Cache) unstamp() bool {
	stamp, err := os.ReadFile(c.stampPath())
	return err == nil && os.Remove(c.stampPath()) == nil && string(stamp) == c.state()
}

// remake replaces the replica once the new one is whole: if the bucket is damaged, the old one may
// mend it. The caller holds the lock.
func (c *Cache) remake(ctx context.Context, store objectstore.Store, o *ReplicaOptions) error {
	next := filepath.Join(c.dir(), "next")
	if err := errors.Join(os.RemoveAll(next), os.Mkdir(next, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(next)
	if _, err := Clone(ctx, store, replicaIn(next), &PullOptions{URL: c.URL, Keep: cachedContent, Problem: o.Problem, cached: true}); err != nil {
		return err
	}
	if err := c.retire(ctx, store, lostPrefix, o.Warning); err != nil {
		return err
	}
	return os.Rename(next, c.tables())
}

// lock waits for the writer's lock of an empty database, which works wherever databases do.
func (c *Cache) lock(ctx context.Context) (io.Closer, error) {
	path := filepath.Join(c.dir(), "lock")
	const maxRaces = 20 // so that a cache that was deleted meanwhile is an error
	races := 0
	for replaced := false; ; {
		db, err := stardust.Open(path, nil)
		switch {
		case err == nil:
			return db, nil
		case hasCode(err, stardust.CodeInUse):
			if err := clock.Sleep(ctx, lockPoll); err != nil {
				return nil, err
			}
		case errors.Is(err, fs.ErrNotExist) && races < maxRaces: // another command is making it too
			races++
			if err := clock.Sleep(ctx, lockPoll); err != nil {
				return nil, err
			}
		case replaced || isDiskFull(err):
			return nil, err
		default: // it is damaged, and so nobody holds it
			replaced = true
			if os.Remove(path) != nil {
				return nil, err
			}
		}
	}
}

// isDiskFull reports whether a local disk is full, other than that of a store.
func isDiskFull(err error) bool {
	full := status.HasCause(err, stardust.CodeNoSpace) || system.IsFull(err)
	return full && !errors.Is(err, objectstore.ErrNoSpace)
}

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == code
}

// ErrWasEncrypted says that a write is refused, since a plain database has taken the place of an
// encrypted one. Otherwise whoever controls the store could turn encryption off.
var ErrWasEncrypted = errors.New("this machine knew the database there as encrypted, and now it is not; nothing was sent")

// markPath is the file that says that the URL was encrypted. The usual spellings of a URL share it. It has
// a line for each endpoint at which that was so. An earlier release leaves it empty, which means all.
func (c *Cache) markPath() string {
	place, query, _ := strings.Cut(c.URL, "?")
	place = cmp.Or(localfs.DirOf(place), strings.TrimRight(place, "/"))
	return filepath.Join(c.Dir, ".encrypted", nameOf(place+"?"+query))
}

// consentPath is the file with a line for each plain database that the user has accepted at the URL.
func (c *Cache) consentPath() string { return c.markPath() + ".plain" }

// linesOf returns the lines of a file, and whether it can be read.
func linesOf(path string) ([]string, bool) {
	text, err := os.ReadFile(path)
	return strings.Fields(string(text)), err == nil
}

// addLine appends lines to a file, which it makes if it is missing. Several processes may do so at once.
func addLine(path string, lines ...string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	for _, line := range lines {
		_, failed := f.WriteString(line + "\n")
		err = cmp.Or(err, failed)
	}
	return errors.Join(err, f.Close())
}

// Observe remembers that the URL is encrypted, if its store comes from [Encrypt] with a key. If the
// store is plain and the URL is remembered as encrypted, it returns ErrWasEncrypted.
func (c *Cache) Observe(store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	endpoints, marked := linesOf(c.markPath())
	listed := slices.Contains(endpoints, nameOf(c.Endpoint))
	// A machine that cannot write its cache can still back up, so failures to do that are ignored.
	switch {
	case isEncrypted(store) && !listed:
		_ = addLine(c.markPath(), nameOf(c.Endpoint))
	case isEncrypted(store):
	case listed, marked && len(endpoints) == 0:
		return ErrWasEncrypted
	case !marked && c.hasEncryptedFile():
		_ = addLine(c.markPath())
		return ErrWasEncrypted
	}
	return nil
}

// Admit is [Cache.Observe] that does not object to a database for which [Cache.AcceptPlain] was called.
func (c *Cache) Admit(ctx context.Context, store objectstore.Store) error {
	objection := c.Observe(store)
	accepted, _ := linesOf(c.consentPath())
	if objection == nil || len(accepted) == 0 {
		return objection
	}
	b, err := bucket.Open(ctx, store)
	if err == nil && slices.Contains(accepted, b.Identity.String()) {
		return nil
	}
	return objection
}

// AcceptPlain lets [Cache.Admit] accept the plain database that a store has, also after an encrypted one has been at
// the URL in between, as when disks take turns. It returns the errors of reading the store and of writing the cache.
func (c *Cache) AcceptPlain(ctx context.Context, store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return err
	}
	accepted, _ := linesOf(c.consentPath())
	if slices.Contains(accepted, b.Identity.String()) {
		return nil
	}
	return addLine(c.consentPath(), b.Identity.String())
}

// hasEncryptedFile reports whether the replica is encrypted. Some releases leave no other mark.
func (c *Cache) hasEncryptedFile() bool {
	if c.File() == "" {
		return false
	}
	db, err := stardust.Open(c.File(), &stardust.Options{ReadOnly: true})
	if err == nil {
		_ = db.Close() // it was only read
	}
	return hasCode(err, stardust.CodeKeyRequired)
}

// AllowPlain forgets that the URL was encrypted. It returns the errors of writing and removing files.
func (c *Cache) AllowPlain() error {
	if c.Dir == "" {
		return nil
	}
	endpoints, _ := linesOf(c.markPath())
	others := slices.DeleteFunc(endpoints, func(name string) bool { return name == nameOf(c.Endpoint) })
	if len(others) > 0 {
		return os.WriteFile(c.markPath(), []byte(strings.Join(others, "\n")+"\n"), 0o600)
	}
	if c.hasEncryptedFile() {
		if err := os.RemoveAll(c.tables()); err != nil {
			return err
		}
	}
	err := os.Remove(c.markPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ErrLostCommits says that a [Cache] has commits that were in the bucket, and are not now.
var ErrLostCommits = errors.New("the bucket lacks commits that it had before, as if it was restored from an older copy")

// errUnusable says that a cached replica is missing or damaged, does not end where the log does, or
// is too old to be compared with it.
var errUnusable = errors.New("the replica in the cache cannot be used")

// These, followed by the database's identity, begin the directory of a replica that was set aside.
const (
	// lostPrefix is for one with commits that the bucket has lost.
	lostPrefix = "lost-"
	// copyPrefix is for that of another copy of the bucket, as when disks take turns at one path. The two
	// cannot be told apart until the bucket comes back to a replica that was set aside.
	copyPrefix = "copy-"
)

// setAside returns the directories whose names have a prefix.
func (c *Cache) setAside(prefix string) (dirs []string) {
	entries, _ := os.ReadDir(c.dir()) // what is missing has none
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			dirs = append(dirs, filepath.Join(c.dir(), entry.Name()))
		}
	}
	return dirs
}

func (c *Cache) allAside() []string { return append(c.setAside(lostPrefix), c.setAside(copyPrefix)...) }

func isOtherCopy(dir string) bool { return strings.HasPrefix(filepath.Base(dir), copyPrefix) }

// putAside renames the replica in use. The caller holds the lock.
func (c *Cache) putAside(prefix, identity string) error {
	return os.Rename(c.tables(), filepath.Join(c.dir(), prefix+identity+"-"+rand.Text()))
}

// replicas returns the directories of all replicas. c may be nil.
func (c *Cache) replicas() []string {
	if c == nil || c.Dir == "" {
		return nil
	}
	if c.File() == "" {
		return c.allAside()
	}
	return append([]string{c.tables()}, c.allAside()...)
}

// HasReplicas reports whether there is a replica, in use or set aside. c may be nil.
func (c *Cache) HasReplicas() bool { return len(c.replicas()) > 0 }

// standing is how a cached replica stands to its bucket.
type standing struct {
	identity string
	// common is the last revision that both have, and last the replica's own.
	common, last int64
	// ahead says that the bucket has nothing newer, and forgot that the replica has then forgotten more than it.
	ahead, forgot bool
	// inexact and mayBeBehind are those of a [DivergedError].
	inexact, mayBeBehind bool
	// own has the payloads that only the replica has.
	own []stardust.Digest
}

// lost reports whether the replica has commits or payloads that the bucket lacks.
func (s standing) lost() bool { return s.common < s.last || len(s.own) > 0 }

func (s standing) lostError() error {
	if s.common == s.last {
		return fmt.Errorf("%w: the cache has the payload %v, which has no name", ErrLostCommits, s.own[0])
	}
	return fmt.Errorf("%w: the cache has those after revision %d, up to %d", ErrLostCommits, s.common, s.last)
}

// standingOf compares the replica in a directory with a bucket. It returns ErrOtherDatabase, errUnusable, or the bucket's error.
func standingOf(ctx context.Context, store objectstore.Store, dir string) (standing, error) {
	db, err := stardust.Open(replicaIn(dir), cachedOptions(stardust.Options{ReadOnly: true}, store))
	if isKeyError(err) || hasCode(err, stardust.CodeNotEncrypted) {
		return standing{}, ErrOtherDatabase
	}
	if err != nil {
		return standing{}, errUnusable
	}
	defer db.Close()
	s, err := compareLive(ctx, store, rowsOfFile(db))
	// Deleted tombstones show no loss. But one that was seen while they were there is still a loss.
	unproven := s.mayBeBehind && !strings.HasPrefix(filepath.Base(dir), lostPrefix)
	if unproven || errors.Is(err, stardust.StatusEvaluationFailed) {
		return standing{}, errUnusable
	}
	return s, err
}

func isKeyError(err error) bool {
	return hasCode(err, stardust.CodeKeyRequired) || hasCode(err, stardust.CodeWrongKey)
}

// compareLive is standingOf for a replica whose commits were all in the bucket.
func compareLive(ctx context.Context, store objectstore.Store, file database) (standing, error) {
	had, err := file.Position(ctx) // before the log's end, since a writer may move both
	if err != nil {
		return standing{}, err
	}
	b, err := bucket.Open(ctx, store)
	if err == nil {
		err = b.CheckOrigin(ctx, file)
	}
	if err != nil {
		return standing{}, err
	}
	var r *relation
	err = b.BesideGC(func() (err error) {
		r, err = relate(ctx, file, b)
		return err
	})
	s := standing{identity: b.Identity.String(), last: had.Transaction}
	diverged, isDiverged := errors.AsType[*DivergedError](err)
	if isDiverged {
		s.common = diverged.Revision // or else they differ only in content without a name
		s.inexact, s.mayBeBehind = diverged.inexact, diverged.mayBeBehind
		s.own = diverged.payloads()
		return s, nil
	}
	if err != nil {
		return standing{}, err
	}
	s.common = min(r.End.Transaction, had.Transaction)
	s.ahead = r.Order == lineage.Ahead
	s.forgot = s.ahead && had.Forgets > r.End.Forgets
	if s.ahead {
		err = replica.PayloadsOf(ctx, file, r.End.Payload, had.Payload).Each(func(p *replica.Payload) error {
			s.own = append(s.own, p.Digest)
			return nil
		})
	}
	return s, err
}

// provesNothing reports whether an error of standingOf says that the two cannot be compared.
func provesNothing(err error) bool {
	return errors.Is(err, errUnusable) || errors.Is(err, ErrOtherDatabase) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrNoDatabase)
}

// lostReplica is a replica with commits that the bucket has lost.
type lostReplica struct {
	dir string
	standing
}

// lost returns all such replicas, but not those of other copies. c may be nil.
func (c *Cache) lost(ctx context.Context, store objectstore.Store) (found []lostReplica, _ error) {
	for _, dir := range c.replicas() {
		if isOtherCopy(dir) {
			continue
		}
		s, err := standingOf(ctx, store, dir)
		if err != nil && !provesNothing(err) {
			return nil, err
		}
		if s.lost() {
			found = append(found, lostReplica{dir, s})
		}
	}
	return found, nil
}

// reuse puts a replica that was set aside in the place of the one in use, if the bucket has come back to
// it. It reports whether it did. The caller holds the lock.
func (c *Cache) reuse(ctx context.Context, store objectstore.Store, warn func(error)) (bool, error) {
	for _, dir := range c.allAside() {
		s, err := standingOf(ctx, store, dir)
		if err != nil || s.lost() || s.forgot {
			continue // making a new replica meets any error of the bucket
		}
		if !isOtherCopy(dir) {
			warn(errors.New("copies of the bucket seem to take turns at this URL, so this machine now keeps a replica for each"))
		}
		if err := c.retire(ctx, store, copyPrefix, warn); err != nil {
			return false, err
		}
		return true, os.Rename(dir, c.tables())
	}
	return false, nil
}

// retire removes the replica in use, or sets it aside if it has commits that the bucket lacks. The caller holds the lock.
func (c *Cache) retire(ctx context.Context, store objectstore.Store, prefix string, warn func(error)) error {
	s, err := standingOf(ctx, store, c.tables())
	switch {
	case s.lost():
		return c.putAside(prefix, s.identity)
	case errors.Is(err, ErrOtherDatabase):
		warn(errors.New("the URL holds another database than when this machine last used it"))
	case err != nil && !errors.Is(err, errUnusable):
		return err
	}
	return os.RemoveAll(c.tables())
}

// hasLost reports whether commits of a database are still set aside as lost. It removes the replicas whose commits the
// bucket has again, as after another machine's repair. The caller holds the lock.
func (c *Cache) hasLost(ctx context.Context, store objectstore.Store, identity string) (lost bool) {
	for _, dir := range c.setAside(lostPrefix + identity) {
		s, err := standingOf(ctx, store, dir)
		if err != nil || s.lost() || os.RemoveAll(dir) != nil {
			lost = true
		}
	}
	return lost
}

// GiveUp discards the commits that the cache has and the bucket has lost. It returns the errors of
// reading the log and of removing files.
func (c *Cache) GiveUp(ctx context.Context, store objectstore.Store) error {
	return c.eachReplica(ctx, func(dir string) error {
		s, err := standingOf(ctx, store, dir)
		switch {
		case s.lost(), s.forgot, dir != c.tables():
			return os.RemoveAll(dir)
		case provesNothing(err):
			return nil
		}
		return err
	})
}

// eachReplica calls fn with the directory of each replica, and holds the lock meanwhile.
func (c *Cache) eachReplica(ctx context.Context, fn func(dir string) error) error {
	if !c.HasReplicas() {
		return nil
	}
	turn, err := c.lock(ctx)
	if err != nil {
		return err
	}
	defer turn.Close()
	for _, dir := range c.replicas() {
		if err := fn(dir); err != nil {
			return err
		}
	}
	return nil
}

// maxRescues is how often a Resend begins again because another writer came in between.
const maxRescues = 5

// ResendReport says what a [Cache.Resend] did.
type ResendReport struct {
	// Commits is how many were sent. If they were replayed, it counts a run as one.
	Commits int64
	// Replayed says that they got new revisions, since the bucket has newer commits or something was left out.
	Replayed bool
	// Conflicts are the lost changes that the latest revision does not have, since the bucket has a newer one there.
	// The revisions of lost backups have them, unless the reason is [replay.ReasonPurged]. Other content is at KeptAs.
	Conflicts []replay.Conflict
	// Unsure are the destinations of imports in which a later import from further up changed nothing. The
	// history does not tell whether it excluded that. The latest revision assumes so.
	Unsure []string
	// UnlistedPurge says that a purged file may have come back, if only the lost commits had it. The bucket then has a
	// purge that did not record its paths: one of release 0.5 or earlier, one of more than a million paths, or one whose record was forgotten.
	UnlistedPurge bool
	// PatternPurge says that the bucket has a purge by a pattern. The pattern is not stored, so a file that
	// matches it has come back if only the lost commits had its path.
	PatternPurge bool

	// The rest was not repeated. Forgotten has the bucket's revisions that the lost commits had
	// forgotten, Purged the paths that they had purged, and Policies the retention policies that they had
	// stored. A policy without rules was removed.
	Forgotten []int64
	Purged    []string
	Policies  []stardust.ForgetOptions
}

// Resend brings back the commits that the cache has and the bucket has lost. Their content comes from the
// cache, or from packs that outlasted their batches. A log that is damaged needs a [Repair] first.
//
// It only adds. It repeats no forget or purge, and brings back nothing that the bucket has purged since.
// Each lost run comes back with its time, and once, however many machines call this. So do payloads without a name.
//
// An import, or a run of the command put, comes back with the files that it left in its destinations. Elsewhere its
// revision shows newer files. In the latest revision each destination has its newest whole import, and what other
// commits have changed there. Those other commits are repeated as by [replay.Commits].
//
// A run that the bucket has forgotten may return, if a lost repair had brought it back, or both sides have
// forgotten their last common revision.
// An import that found nothing to change has left no trace, so a lost one may become the latest: import again afterwards.
//
// It returns the errors of [Clone] and [Push]. If the content of some commits is gone, it sends the others, and
// returns StatusNotFound with [stardust.CodeForgotten]. After any error the commits stay in the cache. The
// report is never nil.
func (c *Cache) Resend(ctx context.Context, store objectstore.Store) (*ResendReport, error) {
	r := &resender{cache: c, store: store, report: new(ResendReport)}
	err := c.eachReplica(ctx, func(dir string) error { return r.resend(ctx, dir) })
	if err == nil && r.incomplete > 0 {
		err = &stardust.Error{
			Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "resend",
			Message: fmt.Sprintf("%d lost revisions or payloads have content that is neither in the cache nor in the bucket", r.incomplete),
		}
	}
	return r.report, err
}

// resender is one Resend under way.
type resender struct {
	cache      *Cache
	store      objectstore.Store
	report     *ResendReport
	incomplete int64
}

// resend sends what the replica in a directory has, and then removes it unless it is still of use.
func (r *resender) resend(ctx context.Context, dir string) error {
	for attempt := 1; ; attempt++ {
		began := time.Now() //nolint:forbidigo // how long it takes, whatever the time is
		s, err := standingOf(ctx, r.store, dir)
		if provesNothing(err) {
			return nil
		}
		if err != nil {
			return err
		}
		stays := dir == r.cache.tables() || isOtherCopy(dir) && !s.lost() && !s.forgot
		if s.lost() || s.forgot {
			stays, err = r.send(ctx, dir, s)
		}
		overtaken := errors.Is(err, ErrDiverged) || errors.Is(err, ErrBehind)
		switch {
		case overtaken && attempt < maxRescues:
			_ = leaseForRetry(ctx, r.store, time.Since(began)) // it may come first without
			continue
		case overtaken:
			return errors.New("other writers came first every time; repair again while they are idle")
		case err != nil || stays:
			return err
		}
		return os.RemoveAll(dir)
	}
}

func (r *resender) send(ctx context.Context, dir string, s standing) (stays bool, _ error) {
	err := withContent(ctx, r.store, replicaIn(dir), func(lost *stardust.DB) error {
		onlyAdds, err := rescue.OnlyAdds(lost, s.common)
		if err != nil {
			return err
		}
		if s.ahead && !s.forgot && onlyAdds { // so they can keep their revisions
			pushed, err := Push(ctx, lost, r.store, &PushOptions{unaudited: true, together: true})
			r.report.Commits += pushed.Transactions
			stays = dir == r.cache.tables()
			if !hasCode(err, stardust.CodeForgotten) {
				return err
			}
		}
		incomplete, err := r.rescue(ctx, lost, s)
		stays = incomplete > 0
		if !isOtherCopy(dir) { // whose content is on that copy
			r.incomplete += incomplete
		}
		return err
	})
	return stays, err
}

// rescue adds the lost commits to a temporary replica of the bucket, and pushes that.
func (r *resender) rescue(ctx context.Context, lost *stardust.DB, s standing) (incomplete int64, _ error) {
	work := filepath.Join(r.cache.dir(), "rescue")
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
		return 0, err
	}
	defer os.RemoveAll(work)
	if _, err := Clone(ctx, r.store, replicaIn(work), &PullOptions{Keep: KeepRead}); err != nil {
		return 0, err
	}
	db, err := stardust.Open(replicaIn(work), cachedOptions(stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}, r.store))
	if err != nil {
		return 0, err
	}
	defer db.Close()
	done, err := rescue.Commits(ctx, lost, db, s.common, !s.inexact)
	if err != nil {
		return 0, err
	}
	unnamed, _, err := splitOwn(ctx, lost, s.own)
	if err != nil {
		return 0, err
	}
	missing, err := replay.Payloads(ctx, lost, db, unnamed)
	if err != nil {
		return 0, err
	}
	_, err = Push(ctx, db, r.store, &PushOptions{unaudited: true, together: true})
	if err != nil {
		return 0, err
	}
	all := r.report
	all.Commits += done.States
	all.Replayed = all.Replayed || done.States > 0
	all.Conflicts = append(all.Conflicts, done.Conflicts...)
	all.Unsure = append(all.Unsure, done.Unsure...)
	all.UnlistedPurge = all.UnlistedPurge || done.UnlistedPurge
	all.PatternPurge = all.PatternPurge || done.PatternPurge
	all.Forgotten = append(all.Forgotten, done.Forgotten...)
	all.Purged = append(all.Purged, done.Purged...)
	all.Policies = append(all.Policies, done.Policies...)
	return done.Incomplete + int64(len(missing)), nil
}

// withContent calls fn with a partial file that has a bucket's keys, and reads what it lacks from there.
func withContent(ctx context.Context, store objectstore.Store, path string, fn func(*stardust.DB) error) error {
	options := stardust.Options{ReadOnly: true, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	db, err := stardust.Open(path, cachedOptions(options, store))
	if err != nil {
		return err
	}
	defer db.Close()
	content, err := storeSource{store}.fetch(ctx, db)
	if err != nil {
		return err
	}
	defer content.Close()
	return fn(db)
}
