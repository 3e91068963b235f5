package messaging

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lean"
	"github.com/perdure/perdure/server/meter"
)

// pulseOf returns the number in a shared heartbeat. It returns 0 for a frame that says anything else.
func pulseOf(m *perdurepb.SubscribeRequest) uint64 {
	if m.GetPulse() == 0 || m.Open != nil || m.Settle != nil || m.Credit != nil || m.Steer != nil || m.Begun != nil || m.Close {
		return 0
	}
	return m.Pulse
}

// heartbeat sends one for this stream. A client that has something to read needs none, unless it must learn that a rest has ended.
func (p *subscribeStream) heartbeat() error {
	if !p.rests && !meter.Of(p.stream.Context()).Left() {
		return nil
	}
	p.rests = false
	return p.stream.Send(&perdurepb.SubscribeResponse{Heartbeat: true})
}

// sharedHeartbeat sends one for all resting streams of the client's pulse, unless the client has something to read.
func (p *subscribeStream) sharedHeartbeat() (sent bool, err error) {
	if !meter.Of(p.stream.Context()).Left() {
		return false, p.heartbeat()
	}
	p.rests = true
	return true, p.stream.Send(&perdurepb.SubscribeResponse{Heartbeat: true, Rests: true})
}

// listen starts the receiver.
func (p *subscribeStream) listen(ctx context.Context) {
	end := func(err error) {
		if err != nil {
			p.out.End(err)
		}
	}
	p.messaging.Process.SpawnThen(end, func() error { return p.receive(ctx) })
}

// sleep reports whether the receiver must return. The next frame then starts another one.
func (p *subscribeStream) sleep(ctx context.Context) bool {
	meter.Of(ctx).Await()
	return lean.IdlerOf(ctx).Sleep(func() {
		if ctx.Err() == nil {
			p.listen(ctx)
		}
	})
}
