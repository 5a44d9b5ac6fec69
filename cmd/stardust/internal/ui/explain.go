package ui

import (
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/transfer"
)

// subjectError says what an error is about.
type subjectError struct {
	subject string
	err     error
}

func (s *subjectError) Error() string { return s.subject + ": " + Explain(s.err) }
func (s *subjectError) Unwrap() error { return s.err }

// About says what an error is about; nil stays nil.
func About(subject string, err error) error {
	if err == nil {
		return nil
	}
	return &subjectError{subject, err}
}

// Explain returns an error in the words of someone who keeps files, not of
// someone who writes programs: which thing, what happened, what to do.
func Explain(err error) string {
	if err == bucketdb.ErrEncrypted {
		return err.Error() + "; use --plain to allow that"
	}
	if err == bucketdb.ErrWasEncrypted {
		return err.Error() + "; if a plain one is meant, say so with stardust create URL --plain"
	}
	switch e := err.(type) { //nolint:errorlint // each layer describes what it wraps
	case *stardust.Error:
		return explainStatus(e)
	case *transfer.NoSourceError:
		return (&transfer.NoSourceError{Count: e.Count, First: errors.New(Explain(e.First))}).Error()
	case *stoppedError:
		return Explain(e.err)
	case *fs.PathError:
		return e.Path + ": " + Explain(e.Err)
	case *os.LinkError:
		return e.New + ": " + Explain(e.Err)
	case *os.SyscallError:
		return Explain(e.Err)
	case interface{ Unwrap() []error }:
		return explainParts(err.Error(), e.Unwrap())
	}
	return err.Error()
}

// LostChoices says what the owner of a bucket can do about commits that it has lost. url has no credentials.
func LostChoices(url string) string {
	return "This machine's cache still has them. If they were lost by accident, bring them back with " + Command("check", "--repair", url) +
		". If you restored the bucket on purpose, give them up with " + Command("check", "--accept-missing-log", url)
}

// explainParts explains each error that a text quotes, and keeps the words around them. The lines of
// errors.Join become clauses.
func explainParts(text string, parts []error) string {
	var out strings.Builder
	for _, part := range parts {
		before, after, found := strings.Cut(text, part.Error())
		if found {
			out.WriteString(strings.ReplaceAll(before, "\n", "; ") + Explain(part))
			text = after
		}
	}
	return out.String() + text
}

func explainStatus(e *stardust.Error) string {
	text := e.Message
	switch {
	case e.Code == stardust.CodeNameTaken:
		text = "something else has that name already"
	case e.Code == stardust.CodeUnfinishedRun:
		text = strings.Replace(text, ", name revision ", ", add --at ", 1)
	case (e.Code == stardust.CodeKeyRequired || e.Code == stardust.CodeWrongKey) && e.Err != nil:
		text = Explain(e.Err)
	case (e.Code == stardust.CodeLogMissing || errors.Is(e.Err, container.ErrTruncated)) && e.Err != nil && text != "":
		text = Explain(e.Err) + "; " + text // the cause first, and then the advice
	case text == "" && e.Err != nil:
		text = Explain(e.Err)
		if e.Status == stardust.StatusEvaluationFailed {
			text = "stored bytes are damaged: " + text
		}
	case text == "":
		text = strings.ReplaceAll(e.Status.String(), "_", " ")
	case e.Err != nil && e.Code == stardust.CodeNotLocal:
		text += ": " + Explain(e.Err)
	case e.Err != nil && e.Code == "" && (e.Status == stardust.StatusIO || e.Status == stardust.StatusEvaluationFailed):
		text += ": " + Explain(e.Err)
	}
	if hint := adviceFor(e); hint != "" {
		text += "; " + hint
	}
	return text
}

// adviceFor says what can be done on the command line about an error of the
// database.
func adviceFor(e *stardust.Error) string {
	switch {
	case e.Code == stardust.CodeEmptySource:
		return "to remove everything, add --allow-empty"
	case e.Code == stardust.CodeOtherHost:
		return "name a PATH of this machine's own, or remove that first with stardust rm -r"
	case e.Code == stardust.CodeSharedDirectory:
		return "give each machine a PATH of its own, or the same --host if they are one"
	case e.Code == stardust.CodeOtherKind:
		return "import --delete replaces it, stardust rm -r removes it; its history stays either way"
	case e.Code == stardust.CodeInUse && !container.FailedWithoutWaiting(e.Err):
		return "--lock-timeout says how long to wait for it"
	case e.Code == stardust.CodeNotDatabase, e.Code == stardust.CodeNewerFormat:
		return "the file was left as it is"
	case e.Code == stardust.CodeNotLocal && e.Err == nil:
		return "name the bucket with --upstream URL"
	case e.Code == stardust.CodeKeyRequired:
		return "give --passphrase-file, --identity or STARDUST_PASSPHRASE"
	case e.Status == stardust.StatusOutOfMemory:
		return "try again with fewer --workers"
	}
	return ""
}
