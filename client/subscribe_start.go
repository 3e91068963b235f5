package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// StartOption is an option of Browse and Subscribe: the first message to read. Browse leaves out
// earlier messages. A durable that Subscribe creates begins there. A durable that exists continues
// where it is; Admin.RewindDurable moves it.
//
// A new durable and a rewind fail with ErrCompacted if the store's retention has dropped the start, and with
// ErrInvalidArgument if it lies ahead. Browse goes on with what the store has: see [OnDropped].
type StartOption struct {
	id       message.ID
	time     time.Time
	earliest bool
	noID     bool // FromID has got 0
}

// FromID begins with the message of that id. If no message has had the id, or if it was purged, the next one counts.
// Ids begin with 1. The id 0 gives ErrInvalidArgument, because it may stand for one that is not known.
func FromID(id message.ID) StartOption { return StartOption{id: id, noID: id == 0} }

// FromTime begins with the first message that was stored at or after t, by the clock of the
// cluster.
func FromTime(t time.Time) StartOption { return StartOption{time: t} }

// FromEarliest begins with the first message that the store has.
func FromEarliest() StartOption { return StartOption{id: 1, earliest: true} }

// FromNew lets a durable that Subscribe creates begin with messages that are published from then
// on. This is the default.
func FromNew() SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.from, c.badStart = nil, nil })
}

func (o StartOption) check() error {
	if o.noID {
		return clienterr.Refusal(ErrInvalidArgument, nil, "0 is not the id of a message; to begin with the first one that the store has, use FromEarliest")
	}
	return nil
}

func (o StartOption) applyBrowse(c *browseConfig) {
	if err := o.check(); err != nil {
		c.errs = append(c.errs, err)
	}
	if o.earliest {
		c.request.FromId = 0
		return
	}
	if o.id != 0 {
		c.request.FromId = uint64(o.id)
		return
	}
	c.request.FromStamp = o.stamp()
}

func (o StartOption) applySubscribe(c *subscribeConfig) { c.from, c.badStart = o.position(), o.check() }

func (o StartOption) position() *perdurepb.From {
	return &perdurepb.From{Id: uint64(o.id), Time: o.stamp(), Exact: !o.earliest}
}

// stamp returns the time as the protocol has it, 0 for none.
func (o StartOption) stamp() int64 {
	if !o.time.After(time.Unix(0, 0)) {
		return 0
	}
	return o.time.UnixNano()
}
