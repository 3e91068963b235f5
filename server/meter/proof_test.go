package meter

import (
	"bytes"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
)

// The server loads nothing for a client until the client has answered a ping, for which it must
// read.
func TestRoomWaitsForClientThatReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(limit, slog.New(slog.DiscardHandler))
		defer m.Close()
		c, client := newConn(t, m)
		call := c.handle(1)
		room := make(chan struct{})
		go func() {
			defer close(room)
			if err := call.RoomFor(t.Context(), &Consumer{}); err != nil {
				t.Error(err)
			}
		}()
		settings := []byte{3: 4, 8: 0}
		go func() { _, _ = c.Write(settings) }()
		got := make([]byte, len(settings)+frameHeaderLen+pingLen)
		if _, err := io.ReadFull(client, got); err != nil {
			t.Fatal(err)
		}
		ping := got[len(settings):]
		if !bytes.Equal(ping[:frameHeaderLen], []byte{0, 0, pingLen, framePing, 0, 0, 0, 0, 0}) {
			t.Fatalf("after the settings came % x", ping)
		}
		go func() { _, _ = io.Copy(io.Discard, c) }()
		answer := func(data []byte) {
			for _, part := range [][]byte{{0, 0, pingLen, framePing, ack, 0, 0, 0, 0}, data[:3], data[3:]} {
				if _, err := client.Write(part); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
		}
		answer(make([]byte, pingLen))
		select {
		case <-room:
			t.Error("a guessed answer suffices")
		default:
		}
		answer(ping[frameHeaderLen:])
		answer(ping[frameHeaderLen:]) // once more does no harm
		<-room
		_ = client.Close()
	})
}
