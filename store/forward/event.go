package forward

import (
	"fmt"

	"github.com/perdure/perdure/message"
)

// EventKind says which end of a link has lost messages, by a restore or with the data of its cluster.
type EventKind uint8

const (
	// DestinationLost means that the destination lacks messages that it had confirmed.
	DestinationLost EventKind = iota + 1
	// SourceLost means that the destination has messages that the source has lost.
	SourceLost
	// SourceWentBack means that the source has lost messages too, and gives their ids to others.
	SourceWentBack
)

// Event tells an operator of lost messages. They have ids of the source, above After and up to Last.
type Event struct {
	Kind        EventKind
	After, Last message.ID
	Resent      uint64     // DestinationLost: how many the source sends again; 0 in an event before the rewind
	Gone        message.ID // DestinationLost: the last one that it does not retain; 0 if it has all, or an event has said so
	Dropped     uint64     // DestinationLost: how many of those that it sends again have left the backlog unconfirmed
}

// String describes the event in a sentence.
func (e *Event) String() string {
	if e.Kind == SourceLost {
		return fmt.Sprintf("the source has lost its ids after %v, whose messages the destination has up to %v; those that get new ids do not cross again", e.After, e.Last)
	}
	if e.Kind == SourceWentBack {
		return fmt.Sprintf("the source has returned from an older copy of its disk: the destination has messages with ids after %v and up to %v "+
			"that the source has lost; the new messages with these ids cross too", e.After, e.Last)
	}
	lost := fmt.Sprintf("the destination has lost the source's messages after %v and up to %v", e.After, e.Last)
	if e.Gone != 0 {
		lost += fmt.Sprintf("; the source does not retain those up to %v", e.Gone)
	}
	if e.Resent != 0 {
		lost += fmt.Sprintf("; the source sends %d of them again", e.Resent)
	}
	if e.Dropped != 0 {
		lost += fmt.Sprintf("; a limit of the link or a purge has dropped %d of those that the source sends again, so they may never arrive", e.Dropped)
	}
	return lost
}
