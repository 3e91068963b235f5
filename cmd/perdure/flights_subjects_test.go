//go:build integration

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/flights"
	"github.com/perdure/perdure/internal/testtier"
)

// linkedRealm has a store for subjects, and three sites in clusters of their own that send their flights to a hub.
const linkedRealm = `realm: airports
clusters:
  - name: main
    stores:
      - name: flights
        endpoint: {subjects: [flights.>]}
        durables: [{name: to-sfo, type: standard, subjects: [flights.*.SFO]}]
      - {name: hub, endpoint: true, durables: [{name: all, type: standard}, {name: vegas, type: standard, subjects: [flights.LAS.*]}]}
  - {name: east, stores: [{name: east, endpoint: true}]}
  - {name: central, stores: [{name: central, endpoint: true}]}
  - {name: west, stores: [{name: west, endpoint: true}]}
links:
  - {name: up, from: [east, central, west], to: hub, byte_limit: 1GiB}
`

const flightSubject = "flights.{origin}.{destination}"

// trip has all fields of a flight, and its subject.
type trip struct {
	Date, Origin, Destination, Subject string
	Delay, Distance                    int
}

// tripsOf decodes lines of the file.
func tripsOf(t *testing.T, lines [][]byte) (list []trip) {
	for _, line := range lines {
		var f trip
		if err := json.Unmarshal(line, &f); err != nil {
			t.Fatal(err)
		}
		f.Subject = "flights." + f.Origin + "." + f.Destination
		list = append(list, f)
	}
	return list
}

func tripsWith(all []trip, wanted func(trip) bool) []trip {
	return slices.DeleteFunc(slices.Clone(all), func(f trip) bool { return !wanted(f) })
}

func fromVegas(f trip) bool { return f.Origin == "LAS" }

func jsonLines(lines [][]byte) string { return string(bytes.Join(lines, []byte("\n"))) + "\n" }

// TestFlightsBySubjectAndLink works with the 20,000 flights as subjects, by command line alone. It computes what it
// expects from the file.
func TestFlightsBySubjectAndLink(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	lines, err := flights.Lines()
	if err != nil {
		t.Fatal(err)
	}
	sh := startShell(t, linkedRealm)
	selectFlights(sh, lines)
	gatherFlights(sh, lines)
}

// selectFlights publishes by subject. Each durable gets exactly its flights, in the order of the file.
func selectFlights(sh *shell, lines [][]byte) {
	sh.run("", "sub", "--subject", "flights.LAS.*", "--durable", "from-las", "--idle-timeout", "1ms")
	sh.run("", "durable", "create", "flights", "late", "--match", `{"delay":{"min":60,"max":180}}`)
	sh.run("", "durable", "create", "flights", "early", "--subject", "flights.LAS.*", "--subject", "flights.*.SFO", "--match", `{"delay":{"max":-1}}`)
	sh.run(jsonLines(lines), "pub", "--subject", flightSubject, "--jsonl", "-")
	all := tripsOf(sh.t, lines)
	for durable, wanted := range map[string]func(trip) bool{
		"from-las": fromVegas,
		"to-sfo":   func(f trip) bool { return f.Destination == "SFO" },
		"late":     func(f trip) bool { return 60 <= f.Delay && f.Delay <= 180 },
		"early":    func(f trip) bool { return f.Delay < 0 && (f.Origin == "LAS" || f.Destination == "SFO") },
	} {
		want := tripsWith(all, wanted)
		sh.compare(durable, sh.drain("flights", durable, len(want))[""], want)
	}
}

// gatherFlights gives each site a third of the flights. Meanwhile it kills the leader of each cluster. The hub gets
// each flight once, in the order of its site.
func gatherFlights(sh *shell, lines [][]byte) {
	sites, victims := []string{"east", "central", "west"}, []string{"main", "east", "central", "west"}
	shares, inputs := map[string][][]byte{}, map[string]*io.PipeWriter{}
	for i, line := range lines {
		shares[sites[i%3]] = append(shares[sites[i%3]], line)
	}
	var publishers sync.WaitGroup
	finish := func() {
		for _, in := range inputs {
			_ = in.Close() // returns nil
		}
		publishers.Wait()
	}
	defer finish()
	for _, site := range sites {
		r, w := io.Pipe()
		inputs[site] = w
		publishers.Go(func() {
			defer r.Close()
			if _, err := sh.try(r, "pub", "--subject", flightSubject, "--endpoint", site, "--header", "site="+site, "--jsonl", "-"); err != nil {
				sh.t.Error(err)
			}
		})
	}
	feed := func(piece int) {
		for site, share := range shares {
			pieces := 2 * len(victims)
			if _, err := io.WriteString(inputs[site], jsonLines(share[piece*len(share)/pieces:(piece+1)*len(share)/pieces])); err != nil {
				sh.t.Fatalf("the publisher at %s has ended: %v", site, err)
			}
		}
	}
	for i, cluster := range victims {
		feed(2 * i) // these flights are on their way when the leader dies
		sh.run("", "dev", "kill", "leader", "--cluster", cluster)
		feed(2*i + 1)
		sh.run("", "dev", "restart")
		sh.run("", "cluster", "health", "--wait")
	}
	finish()
	sh.awaitLinks(len(sites))
	all, vegas := sh.drain("hub", "all", flights.Count), sh.drain("hub", "vegas", len(tripsWith(tripsOf(sh.t, lines), fromVegas)))
	for site, share := range shares {
		want := tripsOf(sh.t, share)
		sh.compare("the hub, of "+site, all[site], want)
		sh.compare("vegas at the hub, of "+site, vegas[site], tripsWith(want, fromVegas))
	}
}

// shell runs commands at the servers of perdure dev.
type shell struct {
	t       *testing.T
	environ []string
}

// startShell starts perdure dev with a definition, and stops it at the end of the test.
func startShell(t *testing.T, definition string) *shell {
	dir := t.TempDir()
	file := filepath.Join(dir, "realm.yaml")
	if err := os.WriteFile(file, []byte(definition), 0o600); err != nil {
		t.Fatal(err)
	}
	sh := &shell{t, []string{"HOME=" + dir, "PERDURE_DEV_DATA=" + filepath.Join(dir, "dev"), "PERDURE_TIMEOUT=2m"}}
	dev := exec.Command("perdure", "dev", "--port-base", "0", "--realm", file)
	var problems strings.Builder
	dev.Env, dev.Stderr = sh.environ, &problems
	said, err := dev.StdoutPipe()
	if err == nil {
		err = dev.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() { _, _ = dev.Process.Signal(syscall.SIGTERM), dev.Wait() }) // it may have ended
	t.Cleanup(stop)
	for lines := bufio.NewScanner(said); lines.Scan(); {
		if _, rest, found := strings.Cut(lines.Text(), " hi --connect "); found {
			sh.environ = append(sh.environ, "PERDURE_CONNECT="+rest)
		}
		if strings.HasPrefix(lines.Text(), "Ctrl-C stops") && len(sh.environ) > len(dev.Env) {
			return sh
		}
	}
	stop()
	t.Fatalf("dev has ended before it was ready: %s", &problems)
	return nil
}

func (sh *shell) try(stdin io.Reader, args ...string) (string, error) {
	var out, problems strings.Builder
	if code := run(sh.t.Context(), args, stdin, &out, &problems, sh.environ); code != 0 {
		return "", fmt.Errorf("perdure %s: exit status %d: %s%s", strings.Join(args, " "), code, &out, &problems)
	}
	return out.String(), nil
}

func (sh *shell) run(stdin string, args ...string) string {
	sh.t.Helper()
	out, err := sh.try(strings.NewReader(stdin), args...)
	if err != nil {
		sh.t.Fatal(err)
	}
	return out
}

// awaitLinks waits until so many pairs run without a backlog.
func (sh *shell) awaitLinks(pairs int) {
	sh.t.Helper()
	for end, poll := time.Now().Add(2*time.Minute), time.Tick(100*time.Millisecond); ; <-poll {
		out := sh.run("", "link", "ls", "-o", "json")
		if strings.Count(out, `"state": "running"`) == pairs && strings.Count(out, `"backlog": 0,`) == pairs {
			return
		}
		if time.Now().After(end) {
			sh.t.Fatalf("the links do not drain: %s", out)
		}
	}
}

// drain receives the flights of a durable that must have n, and returns them by the header site.
func (sh *shell) drain(store, durable string, n int) map[string][]trip {
	sh.t.Helper()
	if has := strings.Count(sh.run("", "browse", store, "--durable", durable, "-o", "json"), "\n"); has != n || n == 0 {
		sh.t.Fatalf("durable %s of store %s has %d flights, and the file %d", durable, store, has, n)
	}
	bySite, seen := map[string][]trip{}, map[uint64]bool{}
	for len(seen) < n { // if the leader moves, a message may be redelivered under its id
		for line := range strings.Lines(sh.run("", "sub", store, "--durable", durable, "--ack", "--count", strconv.Itoa(n-len(seen)), "-o", "json")) {
			var m struct {
				ID      uint64
				Fields  trip
				Headers struct{ Site string }
			}
			if err := json.Unmarshal([]byte(line), &m); err != nil {
				sh.t.Fatalf("%s: %v", line, err)
			}
			if !seen[m.ID] {
				seen[m.ID], bySite[m.Headers.Site] = true, append(bySite[m.Headers.Site], m.Fields)
			}
		}
	}
	return bySite
}

func (sh *shell) compare(what string, got, want []trip) {
	sh.t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			sh.t.Fatalf("%s: flight %d is %+v, and in the file %+v", what, i+1, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		sh.t.Fatalf("%s: %d flights, and in the file %d", what, len(got), len(want))
	}
	sh.t.Logf("%s: %d flights", what, len(got))
}
