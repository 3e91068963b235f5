package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/program"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// TestMain lets the test's own program be the servers.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == serveWord {
		must(serve(os.Args[2:]))
		return
	}
	os.Exit(m.Run())
}

func TestMajority(t *testing.T) {
	for _, tc := range []struct {
		has  []uint64
		want uint64
	}{
		{[]uint64{7}, 7},
		{[]uint64{9, 0, 0}, 0},
		{[]uint64{0, 4, 5}, 4},
		{[]uint64{9, 3, 5}, 5},
		{[]uint64{9, 3, 5, 4}, 4},
	} {
		if got := majority(tc.has); got != tc.want {
			t.Errorf("majority of %v: %d, want %d", tc.has, got, tc.want)
		}
	}
}

func TestFrames(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	go func() {
		defer a.Close()
		_ = writeFrame(a, 7, []byte("seven")) // the reader notices
		_ = writeFrame(a, 8, nil)
		_, _ = a.Write([]byte{255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 0})
	}()
	r := bufio.NewReader(b)
	for _, want := range []struct {
		number uint64
		batch  string
	}{{7, "seven"}, {8, ""}} {
		number, batch, err := readFrame(r)
		if err != nil || number != want.number || string(batch) != want.batch {
			t.Errorf("frame %d %q, %v; want %v", number, batch, err, want)
		}
	}
	if _, _, err := readFrame(r); err == nil {
		t.Error("a frame of 4 GiB is accepted")
	}
}

func TestSegmentRecycles(t *testing.T) {
	path := t.TempDir() + "/segment"
	s, err := openSegment(path, 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}
	defer s.file.Close()
	big := bytes.Repeat([]byte("x"), 700<<10)
	if err := s.append([]item{{batch: big}, {batch: big}, {batch: []byte("y")}}); err != nil {
		t.Fatal(err)
	}
	info, err := s.file.Stat()
	if err != nil || info.Size() != 1<<20 || s.next != int64(len(big))+1 {
		t.Errorf("%v, %v, next at %d: want a file that is written over from its start", info.Size(), err, s.next)
	}
}

// TestLogsKeepAll appends batches of arbitrary sizes, and reads the file. It must have
// all of them, one after another.
func TestLogsKeepAll(t *testing.T) {
	kinds := []string{filesCache}
	if runtime.GOOS == "linux" {
		kinds = append(kinds, filesDirect)
	}
	for _, files := range kinds {
		for _, sync := range []bool{false, true} {
			path := t.TempDir() + "/log"
			l, err := openLog(files, path, 0, sync)
			if err != nil {
				t.Fatal(err)
			}
			var want []byte
			for i, size := range []int{1, blockTested - 1, blockTested, 7, 3 * blockTested, 3 << 20, 0, 100} {
				first, second := bytes.Repeat([]byte{byte(i + 1)}, size), []byte("and one more")
				if err := l.append([]item{{batch: first}, {batch: second}}); err != nil {
					t.Fatalf("%s: %v", files, err)
				}
				want = append(append(want, first...), second...)
			}
			got, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if len(got) < len(want) || !bytes.Equal(got[:len(want)], want) || len(bytes.Trim(got[len(want):], "\x00")) > 0 {
				t.Errorf("%s, sync %v: the file of %d bytes does not hold the %d bytes that were appended", files, sync, len(got), len(want))
			}
		}
	}
	if _, err := openLog("paper", t.TempDir()+"/log", 0, false); err == nil {
		t.Error("there are files of paper")
	}
}

// blockTested is the size of a block of the disk, as most have it.
const blockTested = 4096

func TestFlags(t *testing.T) {
	o, err := parse([]string{"--quick", "-o", "json", "--only", "publish/128/sync"}, io.Discard)
	if err != nil || !o.JSON || o.Runs != 3 || o.Time != 2*time.Second || o.Warm != 800*time.Millisecond {
		t.Errorf("--quick: %+v, %v", o, err)
	}
	if n := len(o.loads("sync")); n != 1 || len(o.loads("async")) != 0 {
		t.Errorf("--only publish/128/sync selects %d loads of sync", n)
	}
	if o, err = parse([]string{"--quick", "--runs", "7", "--seconds", "10"}, io.Discard); err != nil ||
		o.Runs != 7 || o.Time != 10*time.Second || o.Warm != 2*time.Second {
		t.Errorf("--quick --runs 7 --seconds 10: %+v, %v", o, err)
	}
	if o, err = parse([]string{"--quick", "--warmup", "6"}, io.Discard); err != nil || o.Time != 2*time.Second || o.Warm != 6*time.Second {
		t.Errorf("--quick --warmup 6: %+v, %v", o, err)
	}
	if n := len(o.loads("async")); n != len(everyday.Shapes)+len(scenarios)*len(sizes) {
		t.Errorf("%d loads unless told otherwise", n)
	}
	for flag, want := range map[string][]string{
		"new": {filesCache, filesDirect}, "cache": {filesCache}, "direct": {filesDirect}, "same": {filesSame},
	} {
		if o, err = parse([]string{"--files", flag}, io.Discard); err != nil || !slices.Equal(o.files, want) {
			t.Errorf("--files %s: %q, %v; want %q", flag, o.files, err, want)
		}
	}
	for _, bad := range [][]string{{"--files", "paper"}, {"--warmup", "-1"}, {"-o", "xml"}, {"--only", "drain"}, {"--runs", "0"}, {"--seconds", "-1"}, {"--window", "9999"}, {"json"}} {
		if _, err := parse(bad, io.Discard); err == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}

// TestBothSides runs the naked pipeline and perdure, each with processes of its
// own, for a moment.
func TestBothSides(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	binary, err := ours.Open(ctx, "")
	if err != nil {
		t.Fatal(err)
	}
	defer binary.Close()
	o := options{
		Options:    program.Options{Runs: 1, Warm: 20 * time.Millisecond, Time: 20 * time.Millisecond, Progress: io.Discard},
		publishers: 2, batch: 4096, window: 4, segment: 1 << 20, files: []string{filesCache, filesSame}, trials: 1,
	}
	if o.Only, err = ratio.ParseSelection("128", []string{"128"}); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", t.TempDir())
	var rows []ratio.Row
	for _, l := range o.loads(durabilitySync) {
		more, err := o.compare(ctx, perdure{binary}, l)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, more...)
	}
	l := load{
		Load: ratio.Load{Size: 8, Durability: durabilitySync, RoundTrip: 1000}, time: o.Time,
		everyday: &everyday.Shape{Queues: 1, Publishers: 2, Workers: 1},
	}
	// No message can be handled before it has been to a follower and back.
	if f, err := runPipeline(ctx, o.setups(l)[0], l); err != nil || f[ratio.P50] < float64(l.RoundTrip) {
		t.Errorf("an everyday load with a round trip: %v, %v", f, err)
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) != 0 {
		t.Errorf("%v left, %v", left, err)
	}
	var out bytes.Buffer
	if err := ratio.WriteJSON(&out, rows); err != nil {
		t.Fatal(err)
	}
	var back []ratio.Row
	if err := json.Unmarshal(out.Bytes(), &back); err != nil || len(back) != 4 {
		t.Errorf("%v: want four rows, not\n%s", err, &out)
	}
	for _, r := range back {
		if !slices.Contains(o.files, r.PeerPath) {
			t.Errorf("%v: the files of the pipeline are %q, want one of %q", r.Load, r.PeerPath, o.files)
		}
	}
}
