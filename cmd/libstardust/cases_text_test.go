package main_test

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// modelText is a text as the numbers of its letters in modelLetters. So the model compares texts without any knowledge
// of Unicode.
type modelText []byte

// modelLetters has all the ways to write each letter. The last ones are special in patterns, SQL or JSON.
var modelLetters = [][]string{
	{"e", "E"}, {"\u00e9", "\u00c9", "e\u0301", "E\u0301"}, {"g", "G"}, {"σ", "ς", "Σ"}, {"😀"}, {" "}, {"%"}, {"*"}, {"."}, {`"`}, {`\`},
}

func randomText(random *rand.Rand, letters int) modelText {
	text := make(modelText, letters)
	for i := range text {
		text[i] = byte(random.IntN(len(modelLetters)))
	}
	return text
}

// spell returns one of the ways to write the text.
func (m modelText) spell(random *rand.Rand) string {
	var written strings.Builder
	for _, letter := range m {
		ways := modelLetters[letter]
		written.WriteString(ways[random.IntN(len(ways))])
	}
	return written.String()
}

// textSteps give random titles and labels to the nodes of casesDatabase, and search for random parts of them. They
// follow attributeSteps. The step is find PATH FILTER OPTIONS, and its answer has the attributes of each match.
func textSteps(t *testing.T) []step {
	t.Helper()
	type object = map[string]any
	asJSON := func(value any) string {
		text, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	random := rand.New(rand.NewPCG(1, 1))
	steps := []step{
		{"find", "/", `{"title":{"$icontains":1}}`, `{}`, invalid},
		{"find", "/", `{}`, `{"select":[1]}`, invalid},
	}
	for range 10 {
		title, labels := randomText(random, 1+random.IntN(200)), []modelText{randomText(random, 9), randomText(random, 9)}
		written := object{"title": title.spell(random), "labels": []any{labels[0].spell(random), 1, labels[1].spell(random)}}
		patch := asJSON(written)
		steps = append(steps, step{"patch", "dir/a", patch, "0", ofA(digestOfB, ","+patch[1:len(patch)-1])})
		for range 8 {
			name, texts := "title", []modelText{title}
			if random.IntN(2) == 0 {
				name, texts = "labels", labels
			}
			part := randomText(random, random.IntN(3))
			selected := []string{"absent", "title", "labels"}[:random.IntN(4)]
			shown := object{}
			for _, name := range selected[min(len(selected), 1):] {
				shown[name] = written[name]
			}
			want := []object{}
			if slices.ContainsFunc(texts, func(text modelText) bool { return bytes.Contains(text, part) }) {
				want = append(want, shown)
			}
			filter := object{name: object{"$icontains": part.spell(random)}}
			steps = append(steps, step{"find", "/", asJSON(filter), asJSON(object{"select": selected}), asJSON(want)})
		}
	}
	return steps
}
