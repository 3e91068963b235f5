//go:build integration

package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// filled starts a server with a definition, and publishes to its stores: one message to the first, two to the
// second, and so on.
func filled(t *testing.T, definition string) *client.Client {
	t.Helper()
	c := startServer(t, definition).Connect()
	r, err := realm.Parse("", []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	for i, e := range r.Endpoints {
		for range i + 1 {
			publish(t, c, e.Name)
		}
	}
	return c
}

// suspendAndApply changes the definition of a suspended cluster. It does not wait for the cluster.
func suspendAndApply(t *testing.T, c *client.Client, definition string) {
	t.Helper()
	if _, err := admin.New(c).SuspendCluster(t.Context(), "main"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Admin().ApplyRealm(t.Context(), []byte(definition), "next.yaml", client.NoWait(), client.AllowDelete()); err != nil {
		t.Fatal(err)
	}
}

// wantRestored restores a backup twice, and compares the messages of the stores. The built-in stores must be empty.
func wantRestored(t *testing.T, dir string, want map[string]uint64, opts ...Option) {
	t.Helper()
	b, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	c := startServer(t, "").Connect()
	for range 2 {
		if _, err := b.Restore(t.Context(), c, opts...); err != nil {
			t.Fatal(err)
		}
		status, err := c.Admin().Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]uint64{}
		for _, cluster := range status.Clusters {
			if cluster.Suspended {
				t.Errorf("cluster %s is suspended", cluster.Name)
			}
			for _, s := range cluster.Stores {
				if !realm.IsBuiltinLetters(s.Name) || s.Messages > 0 {
					got[s.Name] = s.Messages
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("the stores have %v messages, want %v", got, want)
		}
	}
}

// A backup has each store of the definition in exactly one file, and restores, whatever the realm does.
func TestEveryStateOfTheRealm(t *testing.T) {
	t.Parallel()
	const memory, spare = ", durability: memory", "  - {name: spare, services: [{name: m1, server: s1}]}\n"
	both := map[string]uint64{"a": 1, "b": 2}
	for name, tc := range map[string]struct {
		first, next string // next is applied while the cluster is suspended
		want        map[string]uint64
	}{
		"empty part":       {withStores("a"+memory, "b"+memory), "", both},
		"empty cluster":    {withStores("a", "b") + spare, "", both},
		"move to new part": {withStores("a", "b"), withStores("a", "b"+memory), both},
		"part is emptied":  {withStores("a", "b"+memory), withStores("a", "b"), both},
		"deletions wait": {
			withStores("a, retention: {messages: 5}", "b"), withStores("a, durables: [{name: keep, type: standard}]", "c"),
			map[string]uint64{"a": 1, "c": 0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				c := filled(t, tc.first)
				backUp := func() {
					dir := filepath.Join(t.TempDir(), "copy")
					if _, err := Create(t.Context(), c, dir); err != nil {
						t.Fatal(err)
					}
					b, err := Read(dir)
					if err == nil {
						err = b.Verify(t.Context())
					}
					if err != nil || len(b.Notes()) > 0 {
						t.Fatal(err, b.Notes())
					}
					for cluster, loads := range b.plan.loads {
						if len(loads) != 1 || !loads[0].whole() || loads[0].from.Name != cluster {
							t.Errorf("the file of cluster %s does not have exactly its stores", cluster)
						}
					}
					wantRestored(t, dir, tc.want)
				}
				if tc.next != "" {
					suspendAndApply(t, c, tc.next)
					backUp()
					if err := admin.New(c).ResumeCluster(t.Context(), "main"); err != nil {
						t.Fatal(err)
					}
				}
				backUp()
			})
		})
	}
}

// A definition that is applied during a backup makes it begin again.
func TestClassChangesDuringBackup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClassChangesDuringBackup)
}

func testClassChangesDuringBackup(t *testing.T) {
	c := filled(t, withStores("a", "b"))
	dir, changed := filepath.Join(t.TempDir(), "copy"), false
	m, err := Create(t.Context(), c, dir, WithProgress(func(Progress) {
		if !changed {
			changed = true
			suspendAndApply(t, c, withStores("a", "b, durability: memory"))
		}
	}))
	if err != nil || m.Revision != 2 {
		t.Fatalf("%+v, %v", m, err)
	}
	wantRestored(t, dir, map[string]uint64{"a": 1, "b": 2})
}

// savedAsIs returns the state that a part has.
func savedAsIs(t *testing.T, c *client.Client, part string) []byte {
	t.Helper()
	var file bytes.Buffer
	if _, err := admin.New(c).SaveCluster(t.Context(), part, admin.SaveRequest{Online: true, Out: func() (io.Writer, error) {
		file.Reset()
		return &file, nil
	}}); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// assemble writes a backup as 0.2.0 did, which did not compare the states with the definition. states
// are in the order of the definition's parts.
func assemble(t *testing.T, definition string, revision uint64, states ...[]byte) (dir string) {
	t.Helper()
	dir = t.TempDir()
	write := func(name string, content []byte) File {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256(content)
		return File{Name: name, Bytes: uint64(len(content)), SHA256: hex.EncodeToString(sum[:])}
	}
	r, err := realm.Parse("", []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	m := Manifest{Format: newestFormat, Realm: r.Name, Revision: revision, File: write(realmName, []byte(definition))}
	for i, c := range r.Split().Clusters {
		in, err := statefile.NewReader(bytes.NewReader(states[i]))
		if err != nil {
			t.Fatal(err)
		}
		m.Clusters = append(m.Clusters, Cluster{Name: c.Name, File: write(fmt.Sprintf("%d.state", i), states[i]), StateHash: in.Manifest().StateHash})
	}
	text, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	write(manifestName, text)
	return dir
}

// Version 0.2.0 saved a store that moves in both parts, or only in the old one.
func TestEarlierBackupsOfAClassChange(t *testing.T) {
	t.Parallel()
	const memory = ", durability: memory"
	next := withStores("a"+memory, "b", "c"+memory)
	var old, before, after []byte
	testnet.Bubble(t, func(t *testing.T) {
		c := filled(t, withStores("a", "b", "c"+memory))
		old, before = savedAsIs(t, c, "main/async"), savedAsIs(t, c, "main/memory")
		suspendAndApply(t, c, next)
		after = savedAsIs(t, c, "main/memory")
	})
	for name, state := range map[string][]byte{"before the arrival": before, "after the arrival": after} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				wantRestored(t, assemble(t, next, 2, old, state), map[string]uint64{"a": 1, "b": 2, "c": 3})
			})
		})
	}
}

// The new cluster of a store had no leader, so only the file of the old cluster has the store.
func TestBackupOfAStoreOnItsWay(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testBackupOfAStoreOnItsWay)
}

func testBackupOfAStoreOnItsWay(t *testing.T) {
	const other = "  - {name: other, durability: async, services: [{name: m1, server: s1}]}\n"
	c := filled(t, withStores("a", "b")+other)
	if _, err := admin.New(c).RaiseLevel(t.Context(), "main"); err != nil {
		t.Fatal(err)
	}
	next := strings.Replace(withStores("a", "b"), "}]}, {name: b,", "}]}]}\n"+strings.TrimSuffix(other, "}\n")+", stores: [{name: b,", 1)
	wantRestored(t, assemble(t, next, 2, savedAsIs(t, c, "main"), savedAsIs(t, c, "other")), map[string]uint64{"a": 1, "b": 2})
}

// Verify finds what a restoration would stumble over, although all sums are right.
func TestVerifyComparesWithTheDefinition(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testVerifyComparesWithTheDefinition)
}

func testVerifyComparesWithTheDefinition(t *testing.T) {
	const retained = "a, retention: {messages: 5}"
	state := savedAsIs(t, filled(t, withStores(retained, "b")), "main")
	damaged := slices.Clone(state)
	damaged[len(damaged)-1] ^= 1
	for _, tc := range []struct {
		definition string
		revision   uint64
		state      []byte
		err, note  string
	}{
		{withStores(retained, "b"), 1, damaged, "0.state: ", ""},
		{withStores(retained, "b", "c"), 1, state, "no file has store c", ""},
		{withStores(retained, "b", "c"), 2, state, "", "the store begins empty"},
		{withStores(retained), 2, state, "", "store b with 2 messages, which the definition has deleted"},
		{withStores("a", "b"), 2, state, "saved with retention", ""},
		{withStores(retained, "b, durables: [{name: keep, type: standard}]"), 2, state, "has no durable latest", ""},
		{strings.ReplaceAll(withStores(retained, "b"), "standard", "shared"), 2, state, "durable keep is shared", ""},
		{strings.ReplaceAll(withStores(retained, "b"), "standard", "standard, subjects: eu"), 2, state, "", ""},
		{strings.ReplaceAll(withStores(retained, "b"), "last-value", "last-value, subjects: eu"), 2, state, "durable latest is last-value with matcher", ""},
	} {
		b, err := Read(assemble(t, tc.definition, tc.revision, tc.state))
		if err != nil {
			t.Fatal(err)
		}
		err = b.Verify(t.Context())
		if (err != nil) != (tc.err != "") || !strings.Contains(fmt.Sprint(err), tc.err) || !strings.Contains(fmt.Sprint(b.Notes()), tc.note) {
			t.Errorf("%v with the notes %q, want %q and %q", err, b.Notes(), tc.err, tc.note)
		}
	}
}

// Restore names missing servers before it changes anything. Other servers can take their place.
func TestOtherServers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOtherServers)
}

func testOtherServers(t *testing.T) {
	definition := withStores("a")
	dir := assemble(t, strings.Replace(definition, "server: s1", "server: s4", 1), 1, savedAsIs(t, filled(t, definition), "main"))
	b, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	c := startServer(t, "").Connect()
	var waits sync.WaitGroup
	for _, to := range []map[string]string{nil, {"s4": "t9"}} {
		own := *b
		waits.Go(func() {
			if _, err := own.Restore(t.Context(), c, WithServerMap(to)); !errors.Is(err, NoServer) || !strings.Contains(err.Error(), "--map-server s4=s1") {
				t.Errorf("with the servers %v: %v", to, err)
			}
		})
	}
	waits.Wait()
	if _, err := b.Restore(t.Context(), c, WithServerMap(map[string]string{"s5": "s1"})); !errors.Is(err, NoServer) {
		t.Errorf("a server that the backup does not have: %v", err)
	}
	if r, err := admin.New(c).GetRealm(t.Context(), 0); err == nil {
		t.Errorf("there is revision %d", r.Revision)
	}
	wantRestored(t, dir, map[string]uint64{"a": 1}, WithServerMap(map[string]string{"s4": "s1"}))
}

// Without a majority of the core servers, a later definition may have clusters that the backup lacks.
func TestRealmWithoutMajority(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRealmWithoutMajority)
}

func testRealmWithoutMajority(t *testing.T) {
	servers := apitest.Start(t, 3, withStores("a"))
	c := servers[0].Connect()
	publish(t, c, "a")
	servers[1].Kill()
	servers[2].Kill()
	dir := filepath.Join(t.TempDir(), "copy")
	if m, err := Create(t.Context(), c, dir); !errors.Is(err, Incomplete) || m.Doubt == "" || m.Format != newestFormat {
		t.Fatalf("%+v, %v", m, err)
	}
	wantRestored(t, dir, map[string]uint64{"a": 1})
}

// The cluster was saved before it had adopted the new matcher.
func TestRestoreAcrossANewMatcher(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const stores = "a, durables: [{name: keep, type: standard%s}]"
		state := savedAsIs(t, filled(t, withStores(fmt.Sprintf(stores, ""))), "main")
		wantRestored(t, assemble(t, withStores(fmt.Sprintf(stores, ", subjects: eu")), 2, state), map[string]uint64{"a": 1})
	})
}
