package realm

import (
	"slices"
	"strings"
	"testing"
)

// servicesText returns a definition with a service for each text, which has its further keys.
func servicesText(keys ...string) []byte {
	text := "realm: r\nclusters:\n  - name: c\n    services:\n"
	for i, more := range keys {
		text += "      - {name: " + string(rune('a'+i)) + ", server: s" + plain(i) + ", " + more + "}\n"
	}
	return []byte(text)
}

const inMemory = "voter: false, durability: memory"

func TestWeightZeroAndDurabilityOfAService(t *testing.T) {
	for want, keys := range map[string][]string{
		"1 of the 1 have weight: 0":                     {"weight: 0"},
		"2 of the 3 with a vote have weight: 0":         {"weight: 0", "weight: 0", "", "voter: false"},
		"is true for a service with weight: 0":          {"", "", "weight: 0, prefer: true"},
		"durability: is only for a read replica":        {"durability: memory"},
		"durability: is async; write memory, or remove": {"", "voter: false, durability: async"},
	} {
		if _, err := Parse("", servicesText(keys...)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", keys, err, want)
		}
	}
	r, err := Parse("", servicesText("", "", "", "weight: 0", "weight: 0", inMemory))
	if err != nil {
		t.Fatal(err)
	}
	if s := r.Clusters[0].Services; s[0].Weight != MaxWeight || s[0].NoLead || s[3].Weight != 0 || !s[3].NoLead || s[5].Durability != Memory {
		t.Errorf("services %+v", s)
	}
	if len(Uses(r, "no-lead")) != 2 || len(Uses(r, "service-durability")) != 1 || len(Uses(r, "durability")) != 0 {
		t.Errorf("later keys at %v and %v", Uses(r, "no-lead"), Uses(r, "service-durability"))
	}
	if kept, _, err := (Site{Present: r}).Read("", []byte("realm: r\nclusters: [{name: c}]\n")); err != nil || !kept.equal(r) {
		t.Errorf("a cluster that lists no services gets %+v, %v", kept, err)
	}
}

func TestReadReplicaCopiesForAnotherDurability(t *testing.T) {
	parse := func(text []byte) *Realm {
		r, err := Parse("", text)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	text := servicesText("", inMemory, "voter: false")
	for want, next := range map[string][]byte{
		"b":   servicesText("", "", ""),
		"b c": servicesText("", "voter: false", inMemory),
		"a c": []byte(strings.Replace(string(text), "name: c\n", "name: c\n    durability: async\n", 1)),
	} {
		got := textsOf(Copies(parse(text), parse(next)), func(c Copy) string { return c.Service })
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: %v copy, want %s", next, got, want)
		}
	}
}
