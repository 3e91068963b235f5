package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// StartOption is an option of Browse and Subscribe: the first message to read. Browse leaves out
// earlier messages. A durable that Subscribe creates begins there, if the store still has these
// messages; see its retention. A durable that exists continues where it is; Admin.RewindDurable
// moves it.
type StartOption struct {
	id   message.ID
	time time.Time
}

// FromID begins with the message of that id, or the next one that the store has.
func FromID(id message.ID) StartOption { return StartOption{id: id} }

// FromTime begins with the first message that was stored at or after t, by the clock of the
// cluster.
func FromTime(t time.Time) StartOption { return StartOption{time: t} }

// FromEarliest begins with the first message that the store has.
func FromEarliest() StartOption { return StartOption{id: 1} }

// FromNew lets a durable that Subscribe creates begin with messages that are published from then
// on. This is the default.
func FromNew() SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.from = nil })
}

func (o StartOption) applyBrowse(c *browseConfig) {
	if o.id != 0 {
		c.request.FromId = uint64(o.id)
		return
	}
	c.request.FromStamp = o.stamp()
}

func (o StartOption) applySubscribe(c *subscribeConfig) { c.from = o.position() }

func (o StartOption) position() *perdurepb.From {
	return &perdurepb.From{Id: uint64(o.id), Time: o.stamp()}
}

// stamp returns the time as the protocol has it, 0 for none.
func (o StartOption) stamp() int64 {
	if !o.time.After(time.Unix(0, 0)) {
		return 0
	}
	return o.time.UnixNano()
}
