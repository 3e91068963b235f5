package realm

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

const windowed = `realm: r
read_write: [{days: mon-fri, from: "20:00", to: "22:00", zone: Europe/Zurich}]
clusters:
  - name: main
    read_write:
      - {from: 8:30:05, to: 24:00}
    services: [{name: m1, server: s1}]
    stores:
      - name: orders
        read_write: [{days: [Sat, sunday, mon], from: "23:00", to: "01:00", zone: America/St_Johns}]
`

// TestWindows reads windows as people write them, and writes them in one form.
func TestWindows(t *testing.T) {
	r, stored, err := Read("r.yaml", []byte(windowed))
	if err != nil {
		t.Fatal(err)
	}
	if string(stored) != windowed {
		t.Errorf("stored as\n%s", stored)
	}
	if got := spaced(r.ReadWrite); got != `{days: mon-fri, from: "20:00", to: "22:00", zone: "Europe/Zurich"}` {
		t.Error(got)
	}
	if got := spaced(r.Clusters[0].ReadWrite); got != `{days: mon-sun, from: "08:30:05", to: "24:00", zone: UTC}` {
		t.Error(got)
	}
	store := r.Clusters[0].Stores[0].ReadWrite
	if got := spaced(store); got != `{days: "mon,sat-sun", from: "23:00", to: "01:00", zone: "America/St_Johns"}` {
		t.Error(got)
	}
	for day, want := range map[time.Weekday]bool{time.Sunday: true, time.Monday: true, time.Tuesday: false, time.Friday: false, time.Saturday: true} {
		if store[0].Days.Has(day) != want {
			t.Errorf("%s", day)
		}
	}
	text, err := Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	again, err := Parse("again.yaml", text)
	if err != nil || !again.equal(r) || len(Diff(r, again)) != 0 {
		t.Errorf("%v\n%s", err, text)
	}
	if got := Uses(r, "read_write"); !reflect.DeepEqual(got, []string{"read_write", "clusters[0].read_write", "clusters[0].stores[0].read_write"}) {
		t.Error(got)
	}
	without, err := Parse("r.yaml", []byte(strings.ReplaceAll(windowed, "read_write: [", "read_write: [] # [")))
	if err != nil {
		t.Fatal(err)
	}
	var changes []string
	for _, c := range Diff(r, without) {
		changes = append(changes, c.Path)
	}
	if !reflect.DeepEqual(changes, []string{"read_write", "clusters[main].stores[orders]"}) {
		t.Error(changes)
	}
}

func TestWindowsRefused(t *testing.T) {
	for window, want := range map[string]string{
		`{days: mon-fry, from: "8:00", to: "9:00"}`:           `"mon-fry" is no day; write such as mon-fri`,
		`{days: 5, from: "8:00", to: "9:00"}`:                 `is no day`,
		`{days: [], from: "8:00"}`:                            `to: is missing`,
		`{from: 8, to: "9:00"}`:                               `"8" is no time of day; write such as "08:30"`,
		`{from: "8:60", to: "9:00"}`:                          `"8:60" is no time of day`,
		`{from: "24:00", to: "9:00"}`:                         `up to "23:59"`,
		`{from: "8:00", to: "25:00"}`:                         `"25:00" is no time of day`,
		`{from: "8:00", to: "08:00"}`:                         `for a whole day write`,
		`{from: "8:00", to: "9:00", zone: Europe/Zuerich}`:    `there is no time zone "Europe/Zuerich"; write its name in the IANA database`,
		`{from: "8:00", to: "9:00", zone: Local}`:             `"Local" is no time zone`,
		`{from: "8:00", to: "9:00", zone: ../../etc/passwd}`:  `is no time zone`,
		`{from: "8:00", till: "9:00"}`:                        `unknown key`,
		`{from: "8:00", to: "9:00", zone: "UTC+1"}`:           `there is no time zone`,
		`{from: "8:00", to: "9:00", days: "mon–fri"}`:         `is no day`,
		`{days: mon, wed, from: "8:00", to: "9:00"}`:          `put several days in brackets, such as days: [mon, wed]`,
		`{from: [8], to: "9:00"}`:                             `is no time of day`,
		`"mon-fri 20:00-22:00"`:                               `is text where a mapping is needed`,
		`{from: "8:00", to: "9:00", days: ""}`:                `"" is no day`,
		`{from: null, to: "9:00"}`:                            `is no time of day`,
		`{from: "8:00", to: "9:00", days: "mon,", zone: UTC}`: `"" is no day`,
		`{from: "8:00", to: "9:00", days: "mon-tue-wed"}`:     `is no day`,
		`{from: "8:00 pm", to: "9:00"}`:                       `is no time of day`,
	} {
		_, _, err := Read("r.yaml", []byte("realm: r\nread_write: ["+window+"]\n"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v\nwant %s", window, err, want)
		}
	}
	var many []string
	for range maxWindows + 1 {
		many = append(many, `{from: "8:00", to: "9:00"}`)
	}
	if _, err := Parse("r.yaml", []byte("realm: r\nread_write: ["+strings.Join(many, ",")+"]\n")); err == nil || !strings.Contains(err.Error(), "from 0 to 64") {
		t.Error(err)
	}
}
