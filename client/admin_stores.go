package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/message"
)

// StoreInfo describes a store, as the leader of its cluster knows it.
type StoreInfo struct {
	Cluster      string `json:"cluster"`
	Name         string `json:"name"`
	Messages     uint64 `json:"messages"`
	Bytes        uint64 `json:"bytes"`
	MessageLimit uint64 `json:"message_limit,omitempty"`
	ByteLimit    uint64 `json:"byte_limit,omitempty"`
	// Distinct counts each message once. Messages, which the limits use, can be higher: in a batch that is partly settled, it
	// counts a message for each durable and link. Only [Admin.Store] reports it.
	Distinct uint64 `json:"-"`
	// PinnedBytes estimates the bytes of settled messages that stay on disk beside pending ones, until
	// compaction frees them. They count for no limit. Only [Admin.Store] reports them.
	PinnedBytes uint64 `json:"pinned_bytes,omitempty"`
	// Unwanted counts the messages that the store has dropped, because no durable, link or retention wanted them.
	Unwanted uint64 `json:"unwanted,omitempty"`
	// Evicted counts the messages that the retention has dropped before their time, because of its size or the store's limits.
	Evicted uint64 `json:"evicted,omitempty"`
	// SpareMessages and SpareBytes estimate the part of Messages and Bytes that the store would give up at its limits.
	// Only the rest can make it refuse publishers.
	SpareMessages uint64 `json:"spare_messages,omitempty"`
	SpareBytes    uint64 `json:"spare_bytes,omitempty"`
	// Retained is how many messages the store keeps whether or not a durable wants them.
	Retained uint64     `json:"retained,omitempty"`
	FirstID  message.ID `json:"first_id"`
	LastID   message.ID `json:"last_id"` // the last one that the store has assigned
	// Durables counts all durables, and Dynamic those that the realm definition does not list.
	Durables uint64 `json:"durables"`
	Dynamic  uint64 `json:"dynamic_durables"`
	// Pending is the sum over the durables; Unacked is how many of these messages subscribers hold.
	Pending     uint64    `json:"pending"`
	Unacked     uint64    `json:"unacked"`
	Delayed     uint64    `json:"delayed,omitempty"` // of Pending: they wait for their time
	Subscribers uint64    `json:"subscribers"`
	ReadOnly    *ReadOnly `json:"read_only,omitempty"`
	Endpoints   []string  `json:"endpoints,omitempty"` // that lead to the store
}

// DurableInfo describes a durable, as the leader of its cluster knows it.
type DurableInfo struct {
	Cluster  string `json:"cluster"`
	Store    string `json:"store"`
	Name     string `json:"name"`
	Type     string `json:"type"` // standard, shared, last-value or map
	Matcher  string `json:"matcher,omitempty"`
	Prefetch uint64 `json:"prefetch"`
	// Dynamic says that a client created the durable, from Template. The realm definition does not
	// list it.
	Dynamic  bool   `json:"dynamic"`
	Template string `json:"template,omitempty"`
	Paused   bool   `json:"paused"`
	// Suspended says that the durable's cluster is suspended.
	Suspended bool `json:"-"`
	// Rules are those in force, and RulesText is the same as a JSON object. OwnRules has those that a program has given, or is "". WithRulesText takes both texts.
	Rules     Rules  `json:"-"`
	RulesText string `json:"-"`
	OwnRules  string `json:"-"`

	Pending uint64 `json:"pending"`
	Unacked uint64 `json:"unacked"`           // of these: subscribers hold them
	Delayed uint64 `json:"delayed,omitempty"` // of these: they wait for their time
	// Leaving counts the pending messages that have expired or were discarded. They wait for the dead-letter store.
	// While a subscriber still holds such a message, it counts as Unacked instead.
	Leaving uint64 `json:"leaving,omitempty"`
	// Failed and FailedWhy are as in DurableStatus.
	Failed    uint64 `json:"failed,omitempty"`
	FailedWhy string `json:"failed_why,omitempty"`
	// ReplayLeft is how many retained messages a replay has still to compare with the matcher. Pending does not count them yet.
	ReplayLeft uint64 `json:"replay_left,omitempty"`
	// Levels counts the pending messages that are not leaving by their priority, the lowest level first. It is empty without priorities.
	Levels      []uint64   `json:"levels,omitempty"`
	FirstID     message.ID `json:"first_id"`
	Subscribers uint64     `json:"subscribers"`
	// Matched is how many messages the durable ever wanted, and Acked how many of them were
	// acknowledged. Dropped has those that left it otherwise.
	Matched uint64  `json:"matched"`
	Acked   uint64  `json:"acked"`
	Dropped Dropped `json:"dropped,omitzero"`

	StuckKeys StuckKeys `json:"stuck_keys,omitzero"`

	// FirstStamp is when the message FirstID was stored, in Unix nanoseconds. FirstExpires says that it has a time to live of its own.
	FirstStamp   int64 `json:"-"`
	FirstExpires bool  `json:"-"`
	// OldestDueAge is as in [Flow]. Servers up to 0.6 do not set it.
	OldestDueAge time.Duration `json:"-"`

	// Only Durable sets the following. Bytes is the size of the pending messages; with many batches, it is
	// an estimate.
	Bytes uint64 `json:"bytes,omitempty"`
	// Suspects is how many messages are on trial after crashes of subscribers, or wait for one. A subscriber gets them one at a time.
	Suspects uint64 `json:"suspects,omitempty"`
	// TTL is how long the durable exists without subscribers, and Expires how much of that is left. Both are
	// 0 if it does not expire.
	TTL        time.Duration    `json:"-"`
	Expires    time.Duration    `json:"-"`
	Subscribed []SubscriberInfo `json:"subscribed,omitempty"`
}

// SubscriberInfo describes a subscriber of a durable, or a worker, which takes messages under leases.
type SubscriberInfo struct {
	Client  string `json:"client"` // its ID, as in ClientInfo
	Name    string `json:"name"`
	Unacked uint64 `json:"unacked"`
	// These are the last messages that the leader has chosen the subscriber for, has sent to it, and has got
	// an acknowledgement for, other than in a transaction. They are 0 when the subscriber has just connected,
	// also after a change of leader.
	LastDispatched message.ID `json:"last_dispatched_id,omitempty"`
	LastSent       message.ID `json:"last_sent_id,omitempty"`
	LastAcked      message.ID `json:"last_acked_id,omitempty"`

	// Only a worker has the following. State is waiting (for messages), working, idle, or gone if only its leases are left.
	// One entry may have the state unknown: it has the leases whose workers the leader does not know.
	State    string     `json:"state,omitempty"`
	User     string     `json:"user,omitempty"`
	Address  string     `json:"address,omitempty"`
	LastCall string     `json:"last_call,omitempty"` // RFC 3339
	Leases   uint64     `json:"leases,omitempty"`
	Oldest   message.ID `json:"oldest_id,omitempty"` // of the messages that it holds
}

// Stores describes all stores, by cluster. If some clusters do not answer, it returns the stores of the
// others beside the error.
func (a *Admin) Stores(ctx context.Context) ([]StoreInfo, error) {
	r, err := a.listStores(ctx, &perdurepb.ListStoresRequest{})
	if err != nil {
		return nil, err
	}
	// All at once, so that a cluster without a leader does not use up the time of the others.
	answers, errs := make([]*perdurepb.ListStoresResponse, len(r.Clusters)), make([]error, len(r.Clusters))
	var wg sync.WaitGroup
	for i, cluster := range r.Clusters {
		wg.Go(func() {
			if answers[i], errs[i] = a.listStores(ctx, &perdurepb.ListStoresRequest{Cluster: cluster}); errs[i] != nil {
				errs[i] = fmt.Errorf("cluster %s: %w", cluster, errs[i])
			}
		})
	}
	wg.Wait()
	var list []StoreInfo
	for _, r := range answers {
		for _, s := range r.GetStores() {
			list = append(list, storeInfoOf(s))
		}
	}
	return list, errors.Join(errs...)
}

// Store describes a store.
func (a *Admin) Store(ctx context.Context, name string) (*StoreInfo, error) {
	if name == "" {
		return nil, clienterr.Refusal(ErrInvalidName, nil, "the name of the store is empty")
	}
	r, err := a.listStores(ctx, &perdurepb.ListStoresRequest{Store: name})
	if err != nil {
		return nil, err
	}
	if len(r.Stores) != 1 {
		return nil, clienterr.Refusal(ErrNoSuchStore, nil, "the leader of cluster %s does not have store %s yet", r.Clusters, name)
	}
	s := storeInfoOf(r.Stores[0])
	return &s, nil
}

func (a *Admin) listStores(ctx context.Context, m *perdurepb.ListStoresRequest) (*perdurepb.ListStoresResponse, error) {
	return route.Ask(ctx, a.c.router, "list stores", route.Reads, route.RPC(perdurepb.AdminClient.ListStores, m))
}

func storeInfoOf(s *perdurepb.StoreInfo) StoreInfo {
	return StoreInfo{
		Cluster: s.Cluster, Name: s.Name, Messages: s.Messages, Bytes: s.Bytes, MessageLimit: s.MessageLimit, ByteLimit: s.ByteLimit,
		Unwanted: s.Unwanted, Evicted: s.Evicted, SpareMessages: s.SpareMessages, SpareBytes: s.SpareBytes,
		Distinct: s.Distinct, PinnedBytes: s.PinnedBytes, Retained: s.Retained, FirstID: message.ID(s.FirstId), LastID: message.ID(s.LastId), Durables: s.Durables, Dynamic: s.Dynamic,
		Pending: s.Pending, Unacked: s.Unacked, Delayed: s.Delayed, Subscribers: s.Subscribers, ReadOnly: readOnlyOf(s.ReadOnly), Endpoints: s.Endpoints,
	}
}

// Durables yields the durables of a store whose names begin with prefix, by name. It asks for a page at a
// time. After an error it ends.
func (a *Admin) Durables(ctx context.Context, store, prefix string) iter.Seq2[DurableInfo, error] {
	return func(yield func(DurableInfo, error) bool) {
		m := &perdurepb.ListDurablesRequest{Store: store, Prefix: prefix}
		for {
			r, err := a.listDurables(ctx, m)
			if err != nil {
				yield(DurableInfo{}, err)
				return
			}
			for _, d := range r.Durables {
				if !yield(durableInfoOf(d), nil) {
					return
				}
			}
			if m.After = r.Next; m.After == "" {
				return
			}
		}
	}
}

// Durable describes a durable with all details.
func (a *Admin) Durable(ctx context.Context, store, name string) (*DurableInfo, error) {
	_, d, err := a.describeDurable(ctx, &perdurepb.ListDurablesRequest{Store: store, Name: name})
	return d, err
}

// describeDurable asks about one durable. If m asks for the state of a queue, the leader may send that instead of the description.
func (a *Admin) describeDurable(ctx context.Context, m *perdurepb.ListDurablesRequest) (forgateway.QueueState, *DurableInfo, error) {
	if m.Name == "" {
		return forgateway.QueueState{}, nil, clienterr.Refusal(ErrInvalidName, nil, "the name of the durable is empty")
	}
	r, err := a.listDurables(ctx, m)
	if err != nil {
		return forgateway.QueueState{}, nil, err
	}
	if r.Glance != nil {
		return queueStateOf(r.Glance), nil, nil
	}
	return forgateway.QueueState{}, new(durableInfoOf(r.Durables[0])), nil
}

func (a *Admin) listDurables(ctx context.Context, m *perdurepb.ListDurablesRequest) (*perdurepb.ListDurablesResponse, error) {
	return route.Ask(ctx, a.c.router, "list durables", route.Reads, route.RPC(perdurepb.AdminClient.ListDurables, m))
}

var kindWords = map[perdurepb.Kind]string{
	perdurepb.Kind_KIND_STANDARD: "standard", perdurepb.Kind_KIND_SHARED: "shared", perdurepb.Kind_KIND_LAST_VALUE: "last-value", perdurepb.Kind_KIND_MAP: "map",
}

func durableInfoOf(d *perdurepb.DurableInfo) DurableInfo {
	out := DurableInfo{
		Cluster: d.Cluster, Store: d.Store, Name: d.Name, Type: kindWords[d.Kind], Matcher: d.Matcher, Prefetch: d.Prefetch,
		Dynamic: d.Dynamic, Template: d.Template, Paused: d.Paused, Pending: d.Pending, Unacked: d.Unacked, FirstID: message.ID(d.FirstId),
		Delayed: d.Delayed, Subscribers: d.Subscribers, Matched: d.Matched, Acked: d.Acked, Dropped: droppedOf(d.Dropped), Bytes: d.Bytes,
		TTL: time.Duration(d.DurableTtlMs) * time.Millisecond, Expires: time.Duration(d.ExpiresMs) * time.Millisecond,
		StuckKeys: stuckKeysOf(d.StuckKeys), Levels: d.Levels, Leaving: d.Leaving, Rules: rulesOf(d.Rules), RulesText: d.Rules, OwnRules: d.OwnRules,
		Failed: d.Failed, FailedWhy: d.FailedWhy, FirstStamp: d.FirstStamp, FirstExpires: d.FirstExpires, Suspects: d.Suspects, ReplayLeft: d.ReplayLeft,
		Suspended: d.Suspended, OldestDueAge: time.Duration(d.OldestDueAge),
	}
	for _, s := range d.Subscribed {
		out.Subscribed = append(out.Subscribed, SubscriberInfo{
			Client: clientID(s.Process), Name: s.Name, Unacked: s.Unacked,
			LastDispatched: message.ID(s.LastDispatchedId), LastSent: message.ID(s.LastSentId), LastAcked: message.ID(s.LastAckedId),
			State: s.State, User: s.User, Address: s.Address, LastCall: s.LastCall, Leases: s.Leases, Oldest: message.ID(s.OldestId),
		})
	}
	return out
}

// EnsureDurable creates a durable without subscribing to it, and reports whether it did not exist
// before. The options that describe the durable are those of Subscribe: by default, it is standard and
// wants every message. A durable of another kind or with another matcher is an error: ErrKindMismatch
// or ErrMatcherMismatch. Without a matcher or subjects, an existing durable may have any matcher. It must have the rules
// that [WithRules] gives, or the error is ErrRulesMismatch.
func (a *Admin) EnsureDurable(ctx context.Context, endpoint, name string, opts ...SubscribeOption) (created bool, err error) {
	_, created, err = a.DeclareDurable(ctx, endpoint, name, opts...)
	return created, err
}

// DeclareDurable is [Admin.EnsureDurable], and also describes the durable: its store, name, type, matcher and rules in force.
func (a *Admin) DeclareDurable(ctx context.Context, endpoint, name string, opts ...SubscribeOption) (_ *DurableInfo, created bool, err error) {
	s, err := a.c.described(ctx, endpoint, name, opts)
	if err != nil {
		return nil, false, err
	}
	if s.cfg.kind == KindAny {
		s.cfg.kind = KindStandard
	}
	r, err := s.ensure(ctx, s.open())
	if err != nil {
		return nil, false, err
	}
	s.warn(r.Warnings)
	d := durableInfoOf(&perdurepb.DurableInfo{Store: r.Store, Name: r.Durable, Kind: r.Kind, Matcher: r.Matcher, Rules: r.Rules})
	return &d, r.Created, nil
}

// described returns a subscription that never opens. It has checked options that describe a durable.
func (c *Client) described(ctx context.Context, endpoint, name string, opts []SubscribeOption) (*Subscription, error) {
	s := &Subscription{c: c, endpoint: endpoint}
	for _, o := range append(opts[:len(opts):len(opts)], Durable(name)) {
		o.applySubscribe(&s.cfg)
	}
	if err := s.cfg.validate(); err != nil {
		return nil, err
	}
	if err := s.applySubjects(ctx); err != nil {
		return nil, err
	}
	for _, name := range []string{s.endpoint, name} {
		if err := message.ValidName(name); err != nil {
			return nil, clienterr.Refusal(ErrInvalidName, err, "%v", err)
		}
	}
	return s, nil
}

func (s *Subscription) ensure(ctx context.Context, open *perdurepb.SubscribeOpen) (*perdurepb.SubscribeOpened, error) {
	return route.Ask(ctx, s.c.router, "create durable", route.Repeats, route.RPC(perdurepb.AdminClient.EnsureDurable, open))
}

// DeleteDurable deletes a dynamic durable with its messages. Its subscriptions end with
// ErrDurableDeleted. The realm definition lists other durables, so only a new definition deletes them.
func (a *Admin) DeleteDurable(ctx context.Context, store, name string) error {
	return deleteDurable(ctx, a, route.RPC(perdurepb.AdminClient.DeleteDurable, &perdurepb.DeleteDurableRequest{Store: store, Durable: name}))
}

// DeleteIdleDurable is [Admin.DeleteDurable] for a durable that has got no message since [DurableInfo] had this value of Matched.
// Otherwise it deletes nothing, and returns ErrConflict. So a program can delete an empty durable while publishers run.
func (a *Admin) DeleteIdleDurable(ctx context.Context, store, name string, matched uint64) error {
	m := &perdurepb.DeleteIdleDurableRequest{Store: store, Durable: name, Matched: matched}
	return deleteDurable(ctx, a, route.RPC(perdurepb.AdminClient.DeleteIdleDurable, m))
}

func deleteDurable(ctx context.Context, a *Admin, call route.Call[*perdurepb.DeleteDurableResponse]) error {
	doubtful := false
	_, err := route.Ask(ctx, a.c.router, "delete durable", route.Repeats,
		func(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.DeleteDurableResponse, error) {
			r, err := call(ctx, admin)
			known := clienterr.FromStatus("", err)
			if doubtful && errors.Is(known, ErrNoSuchDurable) {
				return r, nil // the attempt before has deleted it
			}
			doubtful = doubtful || errors.Is(known, ErrUnavailable) || errors.Is(known, ErrOutcomeUnknown)
			return r, err
		})
	return err
}

// ReadOnly says that the realm, a cluster or a store accepts nothing new.
type ReadOnly struct {
	// Until is when a window of the realm definition ends that. It is zero if only an operator
	// can end it.
	Until time.Time `json:"until,omitzero"`
	// Why says what is read-only, and which command ends that.
	Why string `json:"why"`
}

func readOnlyOf(p *perdurepb.ReadOnly) *ReadOnly {
	if p == nil {
		return nil
	}
	until, _ := time.Parse(time.RFC3339Nano, p.Until) // it is empty without a window
	return &ReadOnly{Until: until, Why: p.Why}
}

// RewindDurable makes a durable deliver messages again that its store retains: those from a
// position on that match its matcher, in the order of the store. It returns the id of the first
// message that may come again, or the highest message.ID if the store retains none from there on.
// Subscribers stay subscribed. Messages that they hold are delivered again too. An acknowledgement
// from before does not remove a message from the replay.
//
// The replayed messages do not count for the limits of the durable, and its message_ttl begins again
// for them. A replay that is under way continues.
func (a *Admin) RewindDurable(ctx context.Context, store, name string, from StartOption) (message.ID, error) {
	if err := from.check(); err != nil {
		return 0, err
	}
	r, err := route.Ask(ctx, a.c.router, "rewind durable", route.Once,
		route.RPC(perdurepb.AdminClient.RewindDurable, &perdurepb.RewindDurableRequest{Store: store, Durable: name, From: from.position()}))
	return message.ID(r.GetFromId()), err
}
