package mirror

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// Stats holds a Mirror's counters since Open, and its current state.
type Stats struct {
	Gauges
	Counters
	// Downloads lists the running downloads, in path order.
	Downloads []DownloadProgress
	// LastScan is the latest finished remote scan; zero before the first.
	LastScan ScanResult
	// Startup counts what Open found in the directory.
	Startup StartupResult
	// LastImmutableOverwrite is the path that Counters.ImmutableOverwrites has counted last; empty before the first.
	LastImmutableOverwrite objectstore.Path
}

// DownloadProgress describes a running download.
type DownloadProgress struct {
	Path objectstore.Path
	// Size is the object's size in bytes, or -1 until the remote has reported it.
	Size int64
	// Done is how many bytes the download's current attempt has received.
	Done int64
	// Retries counts the retries after transient errors.
	Retries int
	// Err is the error that caused the last retry, or nil if there was no retry.
	Err error
}

// Gauges are a mirror's current values, which can rise and fall. The struct tags give their names in JSON and as
// metrics (package mirrormetrics).
type Gauges struct {
	Objects          int64 `json:"objects" metric:"objects" help:"Local copies."`
	Bytes            int64 `json:"bytes" metric:"bytes" help:"Bytes of the local copies."`
	QueuedDownloads  int   `json:"queuedDownloads" metric:"queued_downloads" help:"Downloads that wait for their turn or a free slot."`
	PendingEvictions int   `json:"pendingEvictions" metric:"pending_evictions" help:"Evictions that wait for their turn."`
	BusyPaths        int   `json:"busyPaths" metric:"busy_paths" help:"Paths with an operation running or waiting."`
	OpenFiles        int   `json:"openFiles" metric:"open_files" help:"Files open for reads, idle ones included."`
	Uploads          int   `json:"uploads" metric:"uploads" help:"Multipart uploads in progress that have a local side."`
	UploadBytes      int64 `json:"uploadBytes" metric:"upload_bytes" help:"Bytes of the parts of those uploads, which are not among those of local copies."`
	ClaimedNames     int   `json:"claimedNames" metric:"claimed_names" help:"Local file names in use, by copies or copies in the making."`
	Leftovers        int   `json:"leftovers" metric:"leftovers" help:"Local copies whose files could not be removed yet: they take space that is not counted."`
	PartialCopies    int   `json:"partialCopies" metric:"partial_copies" help:"Temporary files with ranges that were read, which wait for the rest of their objects."`
	Missing          int   `json:"missing" metric:"missing_objects" help:"Objects that are to be kept and are not local."`
	Failing          int   `json:"failing" metric:"failing_objects" help:"Missing objects whose last download failed; they are tried again."`
	Unmirrorable     int   `json:"unmirrorable" metric:"unmirrorable_objects" help:"Objects that are to be kept and that the remote refuses to give; they do not count as missing."`
	ImmutableObjects int64 `json:"immutableObjects" metric:"immutable_objects" help:"Local copies whose names are declared immutable."`
}

// Counters are a mirror's cumulative counts since Open. The struct tags give their names in JSON and as metrics.
type Counters struct {
	Hits                int64 `json:"hits" metric:"hits_total" help:"Reads that found the local copy."`
	NotLocal            int64 `json:"notLocal" metric:"not_local_total" help:"Local reads that missed."`
	ReadThroughs        int64 `json:"readThroughs" metric:"read_throughs_total" help:"Reads that found no local copy and waited for the remote."`
	Refetches           int64 `json:"refetches" metric:"refetches_total" help:"Reads routed to Refetch."`
	RemoteReads         int64 `json:"remoteReads" metric:"remote_reads_total" help:"Reads routed to Remote or Observe."`
	Observed            int64 `json:"observed" metric:"observed_total" help:"Objects shown to the policy."`
	MirrorWrites        int64 `json:"mirrorWrites" metric:"writes_total" help:"Writes installed locally."`
	WriteCommitted      int64 `json:"writeCommitted" metric:"writes_committed_total" help:"Writes that failed after the remote had them."`
	Downloads           int64 `json:"downloads" metric:"downloaded_objects_total" help:"Objects downloaded and installed."`
	DownloadedBytes     int64 `json:"downloadedBytes" metric:"downloaded_bytes_total" help:"Bytes received by downloads."`
	DownloadRetries     int64 `json:"downloadRetries" metric:"download_retries_total" help:"Repetitions of downloads after transient errors."`
	DownloadFailures    int64 `json:"downloadFailures" metric:"download_failures_total" help:"Downloads that failed, canceled ones aside."`
	PrefetchFailures    int64 `json:"prefetchFailures" metric:"prefetch_failures_total" help:"Prefetches that failed."`
	Evictions           int64 `json:"evictions" metric:"evictions_total" help:"Local copies evicted."`
	EvictionsCanceled   int64 `json:"evictionsCanceled" metric:"evictions_canceled_total" help:"Evictions canceled by a later operation."`
	Heals               int64 `json:"heals" metric:"heals_total" help:"Reads that met a damaged copy and went on in the remote."`
	HealFailures        int64 `json:"healFailures" metric:"heal_failures_total" help:"Reads that met a damaged copy and failed."`
	LocalErrors         int64 `json:"localErrors" metric:"local_errors_total" help:"Local I/O that failed."`
	ScanRemoved         int64 `json:"scanRemoved" metric:"scan_removed_total" help:"Local copies that remote scans removed."`
	ScanFailures        int64 `json:"scanFailures" metric:"scan_failures_total" help:"Remote scans that failed."`
	StaleCopies         int64 `json:"staleCopies" metric:"stale_copies_total" help:"Local copies dropped because an answer showed that others had overwritten or deleted their objects."`
	StaleEntriesDropped int64 `json:"staleEntriesDropped" metric:"stale_entries_dropped_total" help:"Local copies found missing or cut when read."`
	ImmutableOverwrites int64 `json:"immutableOverwrites" metric:"immutable_overwrites_total" help:"Objects that were overwritten although their names are declared immutable; reads may have got the old bytes."`
}

// ScanResult describes one remote scan.
type ScanResult struct {
	Started, Finished time.Time
	// Local is the number of local copies examined. Prefixes is the number of prefixes listed. Removed is the
	// number of copies removed because their objects are absent from the remote.
	Local, Prefixes, Removed int
	// Refetched counts the overwritten objects that are downloaded again. [Mirror.Scan] waits for those downloads,
	// and counts the failed ones in Removed instead.
	Refetched int
	// Failed counts prefixes in which a LIST or a HEAD failed.
	Failed int
}

// StartupResult counts the valid, invalid and temporary files that Open found in the directory.
type StartupResult = local.StartupResult

// counters wraps Counters for concurrent use. Only addToCounter and load may access the fields.
type counters struct {
	_ [0]atomic.Int64 // aligns the int64 fields for atomic access on 32-bit machines
	Counters
}

// addToCounter atomically adds n to a field of counters.
func addToCounter(counter *int64, n int64) { atomic.AddInt64(counter, n) }

// addDownloadedBytes adds n to the count of downloaded bytes.
func (c *counters) addDownloadedBytes(n int64) { addToCounter(&c.DownloadedBytes, n) }

// load returns a copy of the counters. Each field is read atomically, but the copy as a whole is not a consistent
// snapshot.
func (c *counters) load() Counters {
	var now Counters
	from, to := reflect.ValueOf(&c.Counters).Elem(), reflect.ValueOf(&now).Elem()
	for i := range from.NumField() {
		to.Field(i).SetInt(atomic.LoadInt64(from.Field(i).Addr().Interface().(*int64)))
	}
	return now
}
