package tutorials

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// step is one thing that a page tells its reader to do.
type step struct {
	line    int    // of the page
	command string // for a shell
	output  string // as the page shows it
}

var (
	codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	saveAs    = regexp.MustCompile("Save this as\\s+`([^`]+)`:\n\n$")
	timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?`)
	spaces    = regexp.MustCompile(` +`)
	prints    = regexp.MustCompile(`(?:#|//) prints (.*\n)`)
	listens   = regexp.MustCompile(`--listen (127\.0\.0\.1):(\d+)`)
	installs  = regexp.MustCompile(`^(make|go|pip) `)
)

// steps returns what a page tells its reader to do. That is each block after "Save this as `NAME`:",
// each command of a console, sh or cron block, and each program in Python or JavaScript.
func steps(page string) (all []step) {
	for _, at := range codeBlock.FindAllStringSubmatchIndex(page, -1) {
		language, code := page[at[2]:at[3]], page[at[4]:at[5]]
		line := 1 + strings.Count(page[:at[4]], "\n")
		file := saveAs.FindStringSubmatch(page[:at[0]])
		switch {
		case file != nil:
			all = append(all, step{line: line, command: fmt.Sprintf("cat >%s <<'END OF FILE'\n%sEND OF FILE\n", file[1], code)})
		case language == "console":
			all = append(all, consoleSteps(code, line)...)
		case language == "sh":
			all = append(all, shellSteps(code, line)...)
		case language == "python":
			all = append(all, programStep("python3 -", code, line))
		case language == "js":
			all = append(all, programStep("node --input-type=module", code, line))
		case language == "cron":
			all = append(all, step{line: line, command: asCronRuns(code)})
		}
	}
	return all
}

func consoleSteps(code string, line int) (all []step) {
	for text := range strings.Lines(code) {
		command, isCommand := strings.CutPrefix(text, "$ ")
		switch {
		case isCommand:
			all = append(all, step{line: line, command: command})
		case strings.HasSuffix(all[len(all)-1].command, "\\\n"):
			all[len(all)-1].command += text
		default:
			all[len(all)-1].output += text
		}
		line++
	}
	return all
}

// shellSteps returns the lines of a block that shows no output. A server goes on in the background.
// The lines that install Stardust are left out.
func shellSteps(code string, line int) (all []step) {
	joined := strings.ReplaceAll(strings.TrimSpace(code), "\\\n", "")
	for i, command := range strings.Split(joined, "\n") {
		if installs.MatchString(command) {
			continue
		}
		all = append(all, step{line: line + i, command: inBackground(command) + "\n", output: "…\n"})
	}
	return all
}

// inBackground makes a server's command return once that answers: it may listen before it has made its files.
// It changes no other command.
func inBackground(command string) string {
	address := listens.FindStringSubmatch(command)
	if address == nil {
		return command
	}
	ask := fmt.Sprintf(`exec 3<>/dev/tcp/%s/%s && printf 'OPTIONS * HTTP/1.0\r\n\r\n' >&3 && read -r <&3`, address[1], address[2])
	return fmt.Sprintf("%s &\nuntil (%s) 2>/dev/null; do kill -0 $! || exit; sleep 0.05; done", command, ask)
}

// programStep runs a program, which must print what its "prints" comments say.
func programStep(interpreter, code string, line int) step {
	s := step{line: line, command: fmt.Sprintf("%s <<'END OF FILE'\n%sEND OF FILE\n", interpreter, code)}
	for _, found := range prints.FindAllStringSubmatch(code, -1) {
		s.output += found[1]
	}
	return s
}

// asCronRuns returns the command of a crontab's line, with the few variables that cron sets.
func asCronRuns(entry string) string {
	const timeFields = 5
	command := strings.Join(strings.Fields(entry)[timeFields:], " ")
	return fmt.Sprintf("env -i HOME=\"$HOME\" PATH=/usr/bin:/bin TZ=\"$TZ\" sh -c '%s'\n", command)
}

// shows reports whether a page shows what a command printed. On the page, "…" stands for any text,
// and alone in a line for any lines. Times and the width of columns may differ.
func shows(shown, printed string) bool {
	plain := func(text string) string {
		return spaces.ReplaceAllString(timestamp.ReplaceAllString(text, "TIME"), " ")
	}
	pattern := "^"
	for line := range strings.Lines(plain(shown)) {
		if line == "…\n" {
			pattern += `(.*\n)*`
		} else {
			pattern += strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*")
		}
	}
	return regexp.MustCompile(pattern + "$").MatchString(plain(printed))
}

func TestAPageMustShowWhatIsPrinted(t *testing.T) {
	for _, test := range []struct {
		shown, printed string
		want           bool
	}{
		{"a … c\n…\nz\n", "a b c\n1\n2\nz\n", true},
		{"at 2026-12-02 10:15:30\n", "at  2027-01-01 00:00:00.5\n", true},
		{"Revision 7.\n", "Revision 8.\n", false},
		{"a …\n", "a b\nan error\n", false},
		{"", "a warning\n", false},
		{"a\n…\n", "", false},
	} {
		if got := shows(test.shown, test.printed); got != test.want {
			t.Errorf("%q shows %q: %v", test.shown, test.printed, got)
		}
	}
}
