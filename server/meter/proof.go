package meter

import (
	"context"
	"crypto/rand"
)

// proof shows that the client of a connection reads. The server sends a ping with random
// content, which HTTP/2 obliges the client to send back. A client that does not read cannot.
type proof struct {
	asked [pingLen]byte
	given chan struct{} // closed when the client has answered

	sent bool // of the goroutine that writes

	// Of the goroutine that reads.
	answer [pingLen]byte
	have   int  // bytes of answer
	coming bool // the payload of an answer follows
}

func newProof() proof {
	p := proof{given: make(chan struct{})}
	_, _ = rand.Read(p.asked[:]) // never fails
	return p
}

// ping returns the frame that asks the client.
func (p *proof) ping() []byte {
	return append([]byte{2: pingLen, 3: framePing, 8: 0}, p.asked[:]...)
}

// read follows the payload of an answer.
func (p *proof) read(b []byte) {
	p.have += copy(p.answer[p.have:], b)
	if p.have < pingLen {
		return
	}
	p.coming, p.have = false, 0
	p.hear(p.answer)
}

// hear takes the content of an answer.
func (p *proof) hear(answer [pingLen]byte) {
	if answer != p.asked {
		return // it answers a ping of gRPC
	}
	select {
	case <-p.given:
	default:
		close(p.given)
	}
}

// prove waits for the proof. It returns an error if ctx ends before, as it does with the
// connection.
func (p *proof) prove(ctx context.Context) error {
	select {
	case <-p.given:
		return nil
	default:
	}
	select {
	case <-p.given:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
