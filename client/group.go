package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// Group is a membership in a fault-tolerant group. The members have the ordinals 1 to n, and the one
// with ordinal 1 is active. A member keeps its place when the leader of the cluster changes, when a
// server stops, and when its token or certificate is renewed. If it loses its connection or is silent
// for its lease, it loses its place, and joins again as a newcomer.
// Many goroutines may use a Group at once.
type Group struct{ membership *membership }

// GroupState is a group as one of its clients sees it.
type GroupState struct {
	// Connected is false if the client has not heard the cluster for most of its lease, or has left.
	// The other fields are empty then.
	Connected bool
	Ordinal   int      // of this member; 0 for an observer
	Fence     Fence    // its Token is 0 unless this member is active
	Members   []Member // by ordinal
}

// Active reports whether this member has ordinal 1.
func (s GroupState) Active() bool { return s.Ordinal == 1 }

// Member is a client in a group, or one that holds or awaits a lock.
type Member struct {
	Ordinal    int
	Client     string // see WithName
	ClientID   string // as in ClientInfo; only Admin.Groups and Admin.Locks tell it
	Descriptor string
	Weight     uint32
	Lease      time.Duration
	Since      time.Time // when it joined, by the clock of the cluster
	Connected  bool      // false from a change of leader until it has reached the new one
}

func membersOf(list []*perdurepb.RosterMember) []Member {
	members := make([]Member, len(list))
	for i, m := range list {
		members[i] = Member{
			Ordinal: i + 1, Client: m.Client, Descriptor: m.About, Weight: m.Weight,
			Lease: time.Duration(m.LeaseMs) * time.Millisecond, Since: time.Unix(0, m.Since), Connected: !m.Absent,
		}
		if m.Process != 0 {
			members[i].ClientID = fmt.Sprintf("%016x", m.Process)
		}
	}
	return members
}

// GroupOption configures a membership: Weight, Sticky, Descriptor, Observer or Lease.
type GroupOption interface{ applyGroup(*perdurepb.JoinRequest) }

type groupOption func(*perdurepb.JoinRequest)

func (f groupOption) applyGroup(r *perdurepb.JoinRequest) { f(r) }

// WeightOption is an option of Group, and of Subscribe with Standby.
type WeightOption uint32

// Weight puts a member or a standby before those with a lower weight. The default is 0. In a group
// that is not sticky, a heavier newcomer also replaces the active member.
func Weight(w uint32) WeightOption { return WeightOption(w) }

func (o WeightOption) applyGroup(r *perdurepb.JoinRequest) { r.Weight = uint32(o) }
func (o WeightOption) applySubscribe(c *subscribeConfig)   { c.weight = uint32(o) }

// Sticky makes members keep their ordinals. A newcomer gets the next ordinal, whatever its weight. If
// a member leaves, the heaviest one behind it takes its ordinal; of equals, the last one does. All
// members of a group must agree on Sticky.
func Sticky() GroupOption { return groupOption(func(r *perdurepb.JoinRequest) { r.Sticky = true }) }

// Descriptor tells the other members something about this one, such as its address, in at most 1024
// bytes of UTF-8.
func Descriptor(text string) GroupOption {
	return groupOption(func(r *perdurepb.JoinRequest) { r.About = text })
}

// Observer watches a group without an ordinal. The members do not see it.
func Observer() GroupOption { return groupOption(func(r *perdurepb.JoinRequest) { r.Observer = true }) }

// Group joins a fault-tolerant group, and returns when the member has its ordinal. The group needs no
// definition. It lives in the cluster of the endpoint.
func (c *Client) Group(ctx context.Context, endpoint, name string, opts ...GroupOption) (*Group, error) {
	r := &perdurepb.JoinRequest{Endpoint: endpoint, Name: name}
	for _, o := range opts {
		o.applyGroup(r)
	}
	s, err := c.join(ctx, r)
	if err != nil {
		return nil, clienterr.During(err, "join group %q", name)
	}
	return &Group{s}, nil
}

// Name returns the name of the group.
func (g *Group) Name() string { return g.membership.request.Name }

// State returns the newest state that the client knows. It may be outdated, so guard writes with its
// Fence.
func (g *Group) State() GroupState {
	place, _ := g.membership.look()
	return g.stateOf(place)
}

func (g *Group) stateOf(place *perdurepb.Place) GroupState {
	return GroupState{Connected: place != nil, Ordinal: int(place.GetOrdinal()), Fence: g.membership.fence(place), Members: membersOf(place.GetMembers())}
}

// Changes yields the present state, and then each new one. A slow reader gets only the newest. When
// ctx or the membership ends, Changes yields the reason as an error. After Leave it ends without one.
func (g *Group) Changes(ctx context.Context) iter.Seq2[GroupState, error] {
	return func(yield func(GroupState, error) bool) {
		for {
			place, changed := g.membership.look()
			if !yield(g.stateOf(place), nil) {
				return
			}
			if err := g.membership.wait(ctx, changed); err != nil {
				if !errors.Is(err, ErrClosed) {
					yield(GroupState{}, err)
				}
				return
			}
		}
	}
}

// AwaitActive waits until this member is active. The fence is valid for as long as it stays so.
func (g *Group) AwaitActive(ctx context.Context) (Fence, error) {
	if g.membership.request.Observer {
		return Fence{}, clienterr.Refusal(ErrInvalidArgument, nil, "an observer of group %q never becomes active", g.Name())
	}
	return g.membership.first(ctx)
}

// Leave ends the membership. It waits at most one second for the cluster to store that. Close the
// subscriptions of the member first, so that their last acknowledgements count.
func (g *Group) Leave(ctx context.Context) error { return g.membership.Close(ctx) }
