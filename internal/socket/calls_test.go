//go:build unix

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// Callers tell failures apart as they do for package net.
func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	client, server := pair(t)
	c, block := New(client), make([]byte, readAhead)
	taken := 0
	for n := len(block); n == len(block); taken += n {
		n = c.TryWrite(block) // the other side does not read
	}
	if err := c.SetWriteDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	var err error
	for n := 0; err == nil; taken += n {
		n, err = c.Write(block)
	}
	if e, ok := err.(net.Error); !ok || !e.Timeout() || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a write to a full socket: %v", err)
	}
	if _, err := io.CopyN(io.Discard, server, int64(taken)); err != nil {
		t.Errorf("the writes have counted more than they wrote: %v", err)
	}
	if err := errors.Join(server.(*net.TCPConn).SetLinger(0), server.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(block[:9]); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a read after a reset: %v", err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(block); !errors.Is(err, net.ErrClosed) || c.TryWrite(block) != 0 {
		t.Errorf("a write after Close: %v", err)
	}
}
