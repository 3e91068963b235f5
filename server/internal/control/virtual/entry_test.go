package virtual

import "testing"

const sample = "\x04nameS\x00\x00\x00\x04work" + "\x04argsF\x00\x00\x00\x22" + "\x01vV\x00B\x07\x16x-dead-letter-exchangeS\x00\x00\x00\x00" +
	"\x06policyF\x00\x00\x00\x0b\x08changingt\x01" + "\x04gonet\x01" + "\x06unlessl\x00\x00\x00\x00\x00\x00\x01\x02"

func TestEntry(t *testing.T) {
	if got, want := parseEntry(sample), (entry{name: "work", gone: true, unless: 258, changing: true, deadLetters: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzEntry(f *testing.F) {
	for end := range sample {
		f.Add(sample[:end])
	}
	f.Fuzz(func(t *testing.T, table string) {
		if e := parseEntry(table); len(e.name) > len(table) {
			t.Errorf("the entry is %+v", e)
		}
	})
}
