package tablelog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	tablepb "github.com/perdure/perdure/api/table/v1"
)

var frames = []*tablepb.Frame{
	{Begin: &tablepb.Begin{Store: "s", KeyField: "k", Lineage: 7, Gaps: 1}, End: true, Position: 1},
	{Rows: []*tablepb.Row{{Key: "a", Id: 2, Stamp: 3, Message: []byte("m")}}, Position: 2},
	{Position: 3},
}

// golden is the log of frames: the magic, and a record for each.
var golden = []string{
	"70657264757265207461626c6520310a",
	"17000000df1d13610a110a017312016b210700000000000000280118012001",
	"0e000000f25fe316120a0a01611002180322016d2002",
	"02000000bfcc7de02003",
}

// goldenBytes returns the file, and where its parts end.
func goldenBytes(t testing.TB) (file []byte, ends []int) {
	for _, part := range golden {
		b, err := hex.DecodeString(part)
		check(t, err)
		file = append(file, b...)
		ends = append(ends, len(file))
	}
	return file, ends
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, dir string) *Log {
	l, err := Open(dir)
	check(t, err)
	t.Cleanup(func() { check(t, l.Close()) })
	return l
}

func TestFormat(t *testing.T) {
	l := open(t, t.TempDir())
	check(t, l.Rewrite(slices.Values(frames[:1])))
	check(t, errors.Join(l.Append(frames[1]), l.Append(frames[2])))
	got, err := os.ReadFile(l.path(logName))
	if want, _ := goldenBytes(t); !bytes.Equal(got, want) {
		t.Fatalf("the log is %x, want %x: %v", got, want, err)
	}
	check(t, l.Reject())
	if _, err := l.Read(nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after Reject: %v", err)
	}
}

// A log that is cut or changed at any byte has exactly the frames before that byte.
func TestDamage(t *testing.T) {
	file, ends := goldenBytes(t)
	for at := range len(file) + 1 {
		changed := append(slices.Clone(file), make([]byte, 32)...) // a power loss may leave zeros
		changed[at] ^= 1
		for _, data := range [][]byte{file[:at], changed} {
			n := 0
			ignored, err := read(bytes.NewReader(data), int64(len(data)), func(f *tablepb.Frame) error {
				if n++; !proto.Equal(f, frames[n-1]) {
					t.Errorf("byte %d: got %v", at, f)
				}
				return nil
			})
			parts, _ := slices.BinarySearch(ends, at+1)
			if (err != nil) != (parts == 0) || parts > 0 && (n != parts-1 || int(ignored) != len(data)-ends[n]) {
				t.Errorf("byte %d: %d frames, %d bytes ignored, %v", at, n, ignored, err)
			}
		}
	}
}

func TestLock(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	_, err := l.Durable("first")
	check(t, err)
	if _, err := Open(dir); !errors.Is(err, ErrLocked) {
		t.Errorf("second Open: %v", err)
	}
	check(t, l.Close())
	if name, err := open(t, dir).Durable("second"); name != "first" {
		t.Errorf("durable %q, %v", name, err)
	}
}

func FuzzRead(f *testing.F) {
	file, _ := goldenBytes(f)
	f.Add(file)
	f.Fuzz(func(t *testing.T, data []byte) {
		ignored, err := read(bytes.NewReader(data), int64(len(data)), func(*tablepb.Frame) error { return nil })
		if ignored < 0 || ignored > int64(len(data)) || (err == nil) != bytes.HasPrefix(data, []byte(magic)) {
			t.Errorf("%d of %d bytes ignored, %v", ignored, len(data), err)
		}
	})
}
