package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// Rules say which messages a durable keeps, and how it delivers them. Each field is a rule of the realm definition. A rule
// that is zero is not given, so the durable has that of its template. Only the server judges rules.
type Rules struct {
	MessageTTL time.Duration `json:"-"` // a message expires so long after it was published
	DurableTTL time.Duration `json:"-"` // the durable is deleted when it was unused for so long

	MessageLimit int64   `json:"message_limit,omitempty"` // of pending messages
	ByteLimit    int64   `json:"byte_limit,omitempty"`
	Discard      Discard `json:"discard,omitempty"` // what happens at these limits

	MaxDeliveries int             `json:"max_deliveries,omitempty"` // failed deliveries of one message
	DeadLetter    string          `json:"dead_letter,omitempty"`    // the store that gets the message after them
	DiscardFailed bool            `json:"discard_failed,omitempty"` // the message is deleted instead
	Backoff       []time.Duration `json:"-"`                        // before the 2nd, 3rd and later deliveries; the last one repeats
	AckTimeout    time.Duration   `json:"-"`                        // a delivery fails if it is not settled within it

	DeadLetterExpired   bool `json:"dead_letter_expired,omitempty"`   // expired messages become dead letters too
	DeadLetterDiscarded bool `json:"dead_letter_discarded,omitempty"` // so do those beyond a limit
	SpareHeld           bool `json:"spare_held,omitempty"`            // times to live, limits and purges delete no held message

	Priorities int    `json:"priorities,omitempty"` // levels of a shared durable, 2 to 256
	Priority   string `json:"priority,omitempty"`   // the field with the level of a message; the default is "priority"

	Key      string `json:"key,omitempty"`       // the field that is the key of a message; the default is its Key
	KeyOrder bool   `json:"key_order,omitempty"` // messages with one key go to one subscriber at a time, in order

	Redelivery string        `json:"redelivery,omitempty"` // "group" or "lease": unfinished messages wait for their group
	GroupLease time.Duration `json:"-"`                    // for so long, with "lease"
}

// Discard says what a durable does at its limits.
type Discard string

// The values of [Rules.Discard].
const (
	DiscardOldest Discard = "oldest" // a ring buffer
	DiscardNewest Discard = "newest"
	DiscardRefuse Discard = "refuse" // the default: publishers wait, or get ErrStoreFull
)

// plainRules is Rules without its methods.
type plainRules Rules

// rulesJSON has the times of rules as texts.
type rulesJSON struct {
	plainRules
	MessageTTLText durationText   `json:"message_ttl,omitempty"`
	DurableTTLText durationText   `json:"durable_ttl,omitempty"`
	BackoffText    []durationText `json:"backoff,omitempty"`
	AckTimeoutText durationText   `json:"ack_timeout,omitempty"`
	GroupLeaseText durationText   `json:"group_lease,omitempty"`
}

type durationText time.Duration

func (d durationText) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

func (d *durationText) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = durationText(parsed)
	return err
}

// String returns the rules as a JSON object with the keys of the realm definition.
func (r Rules) String() string {
	j := rulesJSON{plainRules(r), durationText(r.MessageTTL), durationText(r.DurableTTL), nil, durationText(r.AckTimeout), durationText(r.GroupLease)}
	for _, wait := range r.Backoff {
		j.BackoffText = append(j.BackoffText, durationText(wait))
	}
	text, _ := json.Marshal(j) // texts, numbers and flags always encode
	return string(text)
}

// MarshalJSON implements [json.Marshaler]. It returns the same as String.
func (r Rules) MarshalJSON() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalJSON implements [json.Unmarshaler]. It reads what String writes, and skips the rules of later versions.
func (r *Rules) UnmarshalJSON(text []byte) error {
	var j rulesJSON
	err := json.Unmarshal(text, &j)
	*r = Rules(j.plainRules)
	r.MessageTTL, r.DurableTTL = time.Duration(j.MessageTTLText), time.Duration(j.DurableTTLText)
	r.AckTimeout, r.GroupLease = time.Duration(j.AckTimeoutText), time.Duration(j.GroupLeaseText)
	for _, wait := range j.BackoffText {
		r.Backoff = append(r.Backoff, time.Duration(wait))
	}
	return err
}

// rulesOf reads the rules that a server has sent.
func rulesOf(text string) (r Rules) {
	_ = r.UnmarshalJSON([]byte(text)) // the text may be empty
	return r
}

// WithRules gives a new durable rules of its own, within the bounds of its template. Other rules are refused with
// ErrInvalidArgument, whose Problems name their places. If the durable exists, each given rule must equal the one in force, or
// the error is ErrRulesMismatch.
func WithRules(r Rules) SubscribeOption { return WithRulesText(r.String()) }

// WithRulesText is [WithRules] for a JSON object with the keys and values of the realm definition, such as
// `{"max_deliveries":5,"backoff":["1s","10s"],"dead_letter":"dead-letters"}`. An empty text gives no rules.
func WithRulesText(text string) SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.rules = text })
}

func (c *subscribeConfig) hasRules() bool { return c.rules != "" && c.rules != "{}" }

// Rules returns the rules that were in force when the subscription last connected. For a
// last-value or map durable, they are known only with [WithRules] and the option for its kind.
func (s *Subscription) Rules() Rules { return rulesOf(s.opened().Rules) }

// declaration has what a program has changed in the durable of its subscription. Empty fields have not changed.
type declaration struct {
	kind           perdurepb.Kind
	matcher, rules string
}

// matcherMark stands before the matcher of a request that has rules or a reason, as the protocol says.
const matcherMark = "+"

// declare adds the rules and the program's changes to a request. A subscription that resumes needs them if its durable has expired.
func (s *Subscription) declare(open *perdurepb.SubscribeOpen) {
	s.mu.Lock()
	changed := s.mu.changed
	s.mu.Unlock()
	open.Kind, open.Matcher = cmp.Or(open.Kind, changed.kind), cmp.Or(changed.matcher, open.Matcher)
	if rules := cmp.Or(changed.rules, s.cfg.rules); rules != "{}" {
		open.Rules = rules
	}
	if open.Rules != "" && open.ResumesLineage == 0 {
		open.Matcher = matcherMark + open.Matcher
	}
}

// declareKeyed creates a last-value or map durable with its rules, or compares them.
func (s *Subscription) declareKeyed(ctx context.Context) (*perdurepb.SubscribeOpened, error) {
	// The matcher of such a subscriber is not that of its durable.
	open := &perdurepb.SubscribeOpen{
		Endpoint: s.endpoint, Durable: s.cfg.durable, Kind: s.cfg.kind.proto(), MustExist: s.cfg.mustExist, Matcher: matcherMark, Rules: s.cfg.rules,
	}
	opened, err := s.ensure(ctx, open)
	if errors.Is(err, ErrKindMismatch) { // either kind with keys will do, and the stream refuses the others
		open.Kind, open.MustExist = perdurepb.Kind_KIND_UNSPECIFIED, true
		return s.ensure(ctx, open)
	}
	return opened, err
}

// ChangeDurable changes a dynamic standard or shared durable, and describes it: its properties, Pending, Levels and Leaving.
// The durable keeps its backlog and its subscribers. The call needs the permission create-durables, and may be repeated.
//
// With [Match] or [Subjects] the durable gets a new matcher, which applies to later messages. Match("{}") wants all of them.
// With [WithRules] it gets new rules in place of all its own ones, so empty rules leave it those of its template. They apply to
// the backlog too. If they may delete some of it, the error is [ErrWouldDelete], unless the call has [AllowDelete].
// Other options have no effect, except [OnWarning].
//
// Subscriptions of this client remember the change, in case they create the durable again after it has expired.
func (c *Client) ChangeDurable(ctx context.Context, endpoint, durable string, opts ...SubscribeOption) (*DurableInfo, error) {
	s, err := c.described(ctx, endpoint, durable, opts)
	if err != nil {
		return nil, err
	}
	m := &perdurepb.ChangeDurableRequest{Endpoint: s.endpoint, Durable: durable, Matcher: s.cfg.matcher, Rules: s.cfg.rules}
	m.Policies = s.cfg.gateway.PoliciesRevision
	m.AllowDelete = slices.Contains(opts, SubscribeOption(AllowDelete()))
	r, err := route.Ask(ctx, c.router, "change durable", route.Repeats, route.RPC(perdurepb.AdminClient.ChangeDurable, m))
	if err != nil {
		return nil, err
	}
	s.warn(r.Warnings)
	c.mu.Lock()
	children := slices.Collect(maps.Keys(c.mu.children))
	c.mu.Unlock()
	for _, child := range children {
		if s, ok := child.(*Subscription); ok {
			s.noteChange(m, r.Durable)
		}
	}
	d := durableInfoOf(r.Durable)
	return &d, nil
}

// noteChange remembers a change, if it concerns the durable of the subscription.
func (s *Subscription) noteChange(m *perdurepb.ChangeDurableRequest, d *perdurepb.DurableInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o, was := s.mu.opened, s.mu.changed; o.GetStore() == d.Store && o.GetDurable() == d.Name {
		s.mu.changed = declaration{d.Kind, cmp.Or(m.Matcher, was.matcher), cmp.Or(m.Rules, was.rules)}
	}
}
