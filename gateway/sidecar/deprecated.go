package sidecar

import (
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/slatedb"
)

// Database says which SlateDB a sidecar keeps local.
//
// Deprecated: Use [slatedb.PolicyOptions].
type Database = slatedb.PolicyOptions

// applyDeprecated gives the mirror the deprecated fields that are set.
func (o *Options) applyDeprecated(to *mirror.Options) {
	if o.DownloadConcurrency != 0 {
		to.DownloadConcurrency = o.DownloadConcurrency
	}
	switch {
	case o.RemoteScanInterval < 0:
		to.WithoutRemoteScan = true
	case o.RemoteScanInterval > 0:
		to.RemoteScanInterval = o.RemoteScanInterval
	}
}
