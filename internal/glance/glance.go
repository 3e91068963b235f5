package glance

import "context"

// Glance is a queue and the topology of its virtual host, as the leader had them at one moment during a call.
type Glance struct {
	Ready   uint64 // messages that wait for a consumer
	Lineage uint64 // of the store of the topology
	Head    uint64 // the revision of the topology's key head
}

// Given reports whether the leader has answered with a glance. One of release 0.4.0 never does.
func (g Glance) Given() bool { return g.Head != 0 }

type key struct{}

// Into returns a context for one call of Subscription.ReceiveNow or Admin.Durable. That call sets g if the leader gives a glance.
// Admin.Durable then returns an empty description.
func Into(ctx context.Context, g *Glance) context.Context { return context.WithValue(ctx, key{}, g) }

// Wanted returns the argument of Into, or nil.
func Wanted(ctx context.Context) *Glance {
	g, _ := ctx.Value(key{}).(*Glance)
	return g
}
