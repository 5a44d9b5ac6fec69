package ignore

import (
	"strings"
	"unicode/utf8"
)

// classRanges returns the characters of a named class, as the first and last of each range;
// empty for an unknown name.
func classRanges(name string) string {
	return map[string]string{
		"alnum": "09AZaz", "alpha": "AZaz", "blank": "  \t\t", "cntrl": "\x00\x1f\x7f\x7f", "digit": "09", "graph": "!~",
		"lower": "az", "print": " ~", "punct": "!/:@[`{~", "space": "  \t\r", "upper": "AZ", "xdigit": "09AFaf",
	}[name]
}

// translateBrackets spells every bracket expression of a pattern as ranges of escaped
// characters, because git and doublestar differ in what else is special there. It reports
// whether they are well formed.
func translateBrackets(pattern string) (_ string, ok bool) {
	var out strings.Builder
	for pattern != "" {
		n := 1
		switch {
		case pattern[0] == '[':
			if pattern, ok = translateBracket(&out, pattern[1:]); !ok {
				return "", false
			}
			continue
		case pattern[0] == '\\' && len(pattern) > 1:
			n = 2
		}
		out.WriteString(pattern[:n])
		pattern = pattern[n:]
	}
	return out.String(), true
}

// translateBracket translates the expression that text is the inside of, and returns what
// follows it.
func translateBracket(out *strings.Builder, text string) (rest string, ok bool) {
	out.WriteByte('[')
	if strings.HasPrefix(text, "!") || strings.HasPrefix(text, "^") {
		out.WriteByte('^')
		text = text[1:]
	}
	out.WriteByte(0) // NUL matches no name, and keeps the expression from being empty
	for first := true; text != ""; first = false {
		if text[0] == ']' && !first {
			out.WriteByte(']')
			return text[1:], true
		}
		if inside, after, closed := strings.Cut(text, "]"); closed && len(inside) > 2 && inside[:2] == "[:" && strings.HasSuffix(inside, ":") {
			ranges := classRanges(inside[2 : len(inside)-1])
			if ranges == "" {
				return "", false
			}
			for ; ranges != ""; ranges = ranges[2:] {
				writeRange(out, rune(ranges[0]), rune(ranges[1]))
			}
			text = after
			continue
		}
		var low, high rune
		low, text = cutCharacter(text)
		if len(text) > 1 && text[0] == '-' && text[1] != ']' {
			high, text = cutCharacter(text[1:])
		}
		writeRange(out, low, max(low, high))
	}
	return "", false
}

// cutCharacter returns the first character of a text, which may be escaped, and the rest.
func cutCharacter(text string) (rune, string) {
	text = strings.TrimPrefix(text, `\`)
	c, n := utf8.DecodeRuneInString(text)
	return c, text[n:]
}

// writeRange writes a range without the slash, which no bracket expression matches.
func writeRange(out *strings.Builder, low, high rune) {
	for _, part := range [][2]rune{{low, min(high, '/'-1)}, {max(low, '/'+1), high}} {
		if part[0] <= part[1] {
			out.WriteString(`\` + string(part[0]) + `-\` + string(part[1]))
		}
	}
}
