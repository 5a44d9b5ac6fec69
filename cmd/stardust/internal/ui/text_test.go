package ui

import "testing"

func TestASuggestedCommandKeepsItsWordsInAMessage(t *testing.T) {
	got := Printable(Command("clone", "s3://b/a-1", "team files.db", "R&D's $(x)", "", "two\nlines\\'"))
	if want := `stardust clone s3://b/a-1 'team files.db' 'R&D'\''s $(x)' '' $'two\nlines\\\''`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
