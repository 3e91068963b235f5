package socket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestPipeKeepsTheBytes(t *testing.T) {
	a, b := Pipe()
	from, to := New(a), New(b)
	want := make([]byte, 8*pipeRoom)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want) // it never fails
	go func() {
		defer from.Close()
		rng := rand.New(rand.NewPCG(1, 2))
		for rest := want; len(rest) > 0; {
			n := min(len(rest), 1+rng.IntN(1<<rng.IntN(20)))
			if _, err := from.Write(rest[from.TryWrite(rest[:n/2]):n]); err != nil {
				t.Error(err)
				return
			}
			rest = rest[n:]
		}
	}()
	if got, err := io.ReadAll(to); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes, or other ones: %v", len(got), len(want), err)
	}
}

func TestPipeEndsItsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := Pipe()
		if n := New(a).TryWrite(make([]byte, 2*pipeRoom)); n != pipeRoom {
			t.Errorf("the pipe takes %d bytes", n)
		}
		wait := func(end func() error, wantRead, wantWrite error) {
			t.Helper()
			read, written := make(chan error), make(chan error)
			go func() { _, err := a.Read(make([]byte, 1)); read <- err }()
			go func() { _, err := a.Write(make([]byte, 1)); written <- err }()
			synctest.Wait()
			if err, r, w := end(), <-read, <-written; err != nil || !errors.Is(r, wantRead) || !errors.Is(w, wantWrite) {
				t.Errorf("%v; Read gives %v, and Write %v", err, r, w)
			}
		}
		wait(func() error { return a.SetDeadline(time.Now().Add(time.Second)) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded)
		if err := a.SetDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		wait(b.Close, io.EOF, io.ErrClosedPipe)
		a, _ = Pipe()
		New(a).TryWrite(make([]byte, pipeRoom))
		wait(a.Close, net.ErrClosed, net.ErrClosed)
	})
}
