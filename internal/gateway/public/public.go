// Package public words a database's errors for a server's clients, who must learn neither
// where the data is kept nor what lies above their root.
package public

import (
	"errors"
	"regexp"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

const seeLog = "; the server's log has the cause"

// IsOverload reports whether a request failed only because the server has too many open files, so
// that its client should try again.
func IsOverload(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return system.IsOutOfDescriptors(err) && (!ok || e.Code != stardust.CodeUnknownOutcome)
}

// Message returns what the holder of a grant is told of an error. withheld reports that
// the cause was left out, so the caller must log it.
func Message(g *grant.Grant, err error) (message string, withheld bool) {
	if IsOverload(err) {
		return "the server has too many open files: try again in a second", true
	}
	cause, ok := errors.AsType[*stardust.Error](err)
	if !ok {
		return "the request failed" + seeLog, true
	}
	e := *cause
	switch {
	case e.Code == stardust.CodeNotLocal:
		e.Message = "the content is in a bucket that cannot be read now"
	case e.Status == stardust.StatusEvaluationFailed:
		e.Message = "stored data is damaged"
	case e.Status == stardust.StatusIO && e.Code == "":
		e.Message = "a read or write failed"
	case e.Status == stardust.StatusCanceled:
		e.Err = nil
		return e.Error(), false // the client has gone
	case e.Err == nil, e.Code == history.CodeChangedSince, e.Status == stardust.StatusInvalidArgument:
		e.Message = withRelativePaths(g, e.Message)
		return e.Error(), false
	}
	e.Message, e.Err = withRelativePaths(g, e.Message), nil
	return e.Error() + seeLog, true
}

// quotedPathPattern matches a quoted text in a message, which may be cut short, with the words
// around it that make it a path. Other texts are names, or what the client sent.
var quotedPathPattern = regexp.MustCompile(`(path )?("(?:[^"\\]|\\.)*")(… \(\d+ bytes\))?( does not exist| is a file)?`)

// withRelativePaths rewrites the tree paths in a message as the holder of a grant knows them.
func withRelativePaths(g *grant.Grant, message string) string {
	if g.Path("") == "" {
		return message
	}
	return quotedPathPattern.ReplaceAllStringFunc(message, func(match string) string {
		parts := quotedPathPattern.FindStringSubmatch(match)
		before, cut, after := parts[1], parts[3], parts[4]
		if before == "" && after == "" {
			return match
		}
		path, _ := strconv.Unquote(parts[2]) // or it is empty, which tells nothing
		path, _ = g.Relative(path)
		if cut != "" {
			cut = "…"
		}
		return before + strconv.Quote(path) + cut + after
	})
}
