package commit

import (
	"context"
	"time"
)

// Fence keeps all processes from adding commits or payloads to a file.
type Fence struct {
	// IsRefusing reports whether a commit is failing now. Call it several times a second, since that commit waits for it.
	IsRefusing func() bool
	// AwaitCommits returns once the commits that began before the fence have ended, or ctx has.
	AwaitCommits func(ctx context.Context) error
}

// MaxHeartbeatAge is how long the process that pushes a file may stand still before commits wait for it. With the longest
// pause between its polls, that is well below the time after which another machine takes over.
const MaxHeartbeatAge = 10 * time.Second
