package parse

import (
	"regexp"
	"strings"
)

const (
	// url matches the beginning of a URL with a host.
	url = `^[a-zA-Z][-+.a-zA-Z0-9]+://`
	// remote matches what scp, rsync and rclone take for another machine. One letter is a drive.
	remote = `^(?:[^/\\:]+@[-.\w]+|[-.\w]{2,}|(?:[^/\\:]+@)?\[[:.%\w]*:[:.%\w]*\]):`
	// timed matches a name whose first colon is that of a time of day.
	timed = `^(?:[^:]*[^.:\d]|[^:]*[^.:\d]\.)?(?:\d{8})?[0-2]?\d:[0-5]\d(?:\D|$)`
)

// LocalPath refuses a path that was probably not meant as the local file that it names: a URL,
// a place on another machine such as user@host:dir, or ~/dir that no shell has expanded. With
// ./ in front, every name is a local one.
func LocalPath(text string) error {
	const local = "a local name (write ./ before it)"
	switch {
	case matches(url, text):
		return &AmbiguousError{"a URL, which cannot be used here,", local}
	case matches(remote, text) && !matches(timed, text):
		return &AmbiguousError{"a place on another machine, which must be mounted to be used,", local}
	case text == "~" || strings.HasPrefix(text, "~/"):
		return &AmbiguousError{"the home directory (write its full path)", local}
	}
	return nil
}

func matches(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }
