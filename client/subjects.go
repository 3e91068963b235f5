package client

import (
	"context"
	"errors"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// PublishTo is [Client.Publish] to the endpoint that has a subject. The stored message has the subject as its
// field "subject"; m itself does not change. If no endpoint that the user may use has the subject, the error is
// ErrNoSuchEndpoint. If a new definition moves the subject to another endpoint, PublishTo follows it.
func (c *Client) PublishTo(ctx context.Context, subject string, m *message.Message) (r Receipt, err error) {
	if m, err = withSubject(subject, m); err != nil {
		return Receipt{}, err
	}
	err = c.followSubjects(ctx, []string{subject}, func(endpoints []string) (err error) {
		r, err = c.publish(ctx, sharedKey{endpoint: endpoints[0], bySubject: true}, m)
		return err
	})
	return r, err
}

// PublishTo is Publish for the endpoint that has a subject, as in [Client.PublishTo].
func (t *Tx) PublishTo(subject string, ms ...*message.Message) *Tx {
	for _, m := range ms {
		if t.frozen() {
			break
		}
		m, err := withSubject(subject, m)
		if err != nil {
			return t.fail(err)
		}
		t.postTo(txTarget{subject: subject}, m)
	}
	return t
}

// BySubject is for a publisher whose endpoint comes from [Client.EndpointOf]. Each message must have a subject
// that the endpoint has. If a new definition moves a subject away, each batch with it fails with
// ErrWrongEndpoint, and is not stored. Without this option, an endpoint takes any subject.
func BySubject() PublisherOption {
	return publisherOption(func(c *publisherConfig) { c.bySubject = true })
}

// Subjects makes a durable want only messages whose subject matches one of the patterns, such as
// "orders.*.de.>". They become a part of its matcher, beside what Match says. If the endpoint is "", Subscribe and
// EnsureDurable use the one that has all these subjects.
func Subjects(patterns ...string) SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.bySubject, c.subjects = true, append(c.subjects, patterns...) })
}

// SubscribeTo is Subscribe with the option Subjects, at the endpoint that has them. The subscription stays with that
// endpoint, also if a new definition moves the subjects.
func (c *Client) SubscribeTo(ctx context.Context, pattern string, opts ...SubscribeOption) (*Subscription, error) {
	return c.Subscribe(ctx, "", append([]SubscribeOption{Subjects(pattern)}, opts...)...)
}

// EndpointOf returns the one endpoint that has all the given subjects, or all that match the given patterns. It
// fails with ErrInvalidArgument if they belong to several endpoints, and otherwise with ErrNoSuchEndpoint.
// Endpoints on which the user has no permission do not count.
//
// For a single subject without wildcards, the call is cheap, and its answer may be ten seconds old. So give the
// option BySubject to a publisher for that endpoint.
func (c *Client) EndpointOf(ctx context.Context, subjects ...string) (string, error) {
	if len(subjects) == 1 && message.ValidSubject(subjects[0]) == nil {
		return c.endpointOf(ctx, subjects[0], 0)
	}
	if _, err := joinSubjects("", subjects); err != nil {
		return "", err
	}
	r, err := c.resolveSubjects(ctx, subjects, 0)
	return r.GetEndpoint(), err
}

// endpointOf finds the endpoint of a valid subject. It asks a server only if no known pattern matches.
func (c *Client) endpointOf(ctx context.Context, subject string, turn int) (string, error) {
	if endpoint := c.subjects.find(subject); endpoint != "" {
		return endpoint, nil
	}
	r, err := c.resolveSubjects(ctx, []string{subject}, turn)
	if err != nil {
		return "", err
	}
	c.subjects.add(r.GetEndpoint(), r.GetSubjects())
	return r.GetEndpoint(), nil
}

// resolveSubjects asks the servers, and retries as the client does elsewhere. Each turn begins with another server,
// because one that is cut off may have an old definition.
func (c *Client) resolveSubjects(ctx context.Context, subjects []string, turn int) (*perdurepb.ResolveSubjectsResponse, error) {
	r, request := c.router, &perdurepb.ResolveSubjectsRequest{Subjects: subjects}
	for tries := route.RetryFor(c.cfg.Retry); ; {
		servers := r.Readers(r.Known())
		servers = slices.Concat(servers[turn%len(servers):], servers[:turn%len(servers)])
		answer, _, err := route.FirstAnswer(ctx, servers, "subject", subjects[0],
			func(ctx context.Context, address string) (*perdurepb.ResolveSubjectsResponse, error) {
				cc, err := r.Conn(address)
				if err != nil {
					return nil, err
				}
				answer, err := perdurepb.NewMessagesClient(cc).ResolveSubjects(ctx, request)
				return answer, clienterr.FromCall(ctx, address, err)
			})
		if err == nil {
			return answer, nil
		}
		if !clienterr.IsRetryable(err) || !tries.Wait(ctx) {
			return nil, route.EndOf(ctx, err)
		}
	}
}

// followSubjects calls do with the endpoint of each subject. If its error may come from an outdated endpoint,
// followSubjects asks the servers again, and repeats the call.
func (c *Client) followSubjects(ctx context.Context, subjects []string, do func(endpoints []string) error) error {
	var tries *route.Retries
	var before []string
	var refused error
	for turn := 0; ; turn++ {
		endpoints := make([]string, len(subjects))
		for i, subject := range subjects {
			var err error
			if endpoints[i], err = c.endpointOf(ctx, subject, turn); err != nil {
				return err
			}
		}
		// ErrWrongEndpoint passes: the servers will soon agree, or it came from another message of the batch.
		if slices.Equal(endpoints, before) && !errors.Is(refused, ErrWrongEndpoint) {
			return refused
		}
		if before, refused = endpoints, do(endpoints); !mayHaveMoved(refused) {
			return refused
		}
		c.subjects.forget()
		if tries == nil {
			tries = route.RetryFor(c.cfg.Retry)
		} else if !tries.Wait(ctx) {
			return route.EndOf(ctx, refused)
		}
	}
}

// mayHaveMoved reports whether err says that nothing was stored, for a reason that a former endpoint of a subject
// would give.
func mayHaveMoved(err error) bool {
	return err != nil && !errors.Is(err, ErrOutcomeUnknown) &&
		(errors.Is(err, ErrWrongEndpoint) || errors.Is(err, ErrNoSuchEndpoint) || errors.Is(err, ErrPermissionDenied))
}

// tryBySubject is try for a transaction that may have messages for subjects.
func (t *Tx) tryBySubject(ctx context.Context) (receipts []Receipt, err error) {
	var posts []*txPost
	var subjects []string
	for _, p := range t.into {
		if p.subject != "" {
			posts, subjects = append(posts, p), append(subjects, p.subject)
		}
	}
	if len(posts) == 0 || t.under != nil { // one that is on its way keeps its endpoints until it is refused
		if receipts, err = t.try(ctx); len(posts) == 0 || !mayHaveMoved(err) {
			return receipts, err
		}
	}
	err = t.c.followSubjects(ctx, subjects, func(endpoints []string) (err error) {
		for i, p := range posts {
			p.endpoint = endpoints[i]
		}
		receipts, err = t.try(ctx)
		return err
	})
	return receipts, err
}

// applySubjects puts the patterns of the option Subjects into the matcher, and finds their endpoint if there is
// none. It never relies on an earlier answer, because no leader checks the subjects of a durable.
func (s *Subscription) applySubjects(ctx context.Context) (err error) {
	s.cfg.warnings = message.Warnings(s.cfg.matcher, s.cfg.subjects, nil) // joining loses the spelling of numbers
	if !s.cfg.bySubject {
		return nil
	}
	if s.cfg.matcher, err = joinSubjects(s.cfg.matcher, s.cfg.subjects); err != nil || s.endpoint != "" {
		return err
	}
	r, err := s.c.resolveSubjects(ctx, s.cfg.subjects, 0)
	s.endpoint = r.GetEndpoint()
	return err
}

// joinSubjects returns a matcher that also demands one of the patterns.
func joinSubjects(matcher string, patterns []string) (string, error) {
	if len(patterns) == 0 {
		return "", clienterr.Refusal(ErrInvalidArgument, nil, "the list of subjects is empty; give at least one")
	}
	joined, err := message.JoinSubjects(matcher, patterns...)
	switch {
	case errors.Is(err, message.ErrSubject):
		return "", clienterr.Refusal(ErrInvalidArgument, err, "%v", err)
	case err != nil:
		return "", clienterr.Refusal(ErrInvalidMatcher, err, "%v", err)
	}
	return joined, nil
}

// withSubject returns a message that has a subject, and otherwise the content of m.
func withSubject(subject string, m *message.Message) (*message.Message, error) {
	if m == nil {
		return nil, errNilMessage
	}
	if err := checkSubject(subject); err != nil || m.Subject() == subject {
		return m, err
	}
	own := *m
	own.Fields = append(make([]message.Field, 0, len(m.Fields)+1), m.Fields...)
	return own.SetSubject(subject), nil
}

func checkSubject(subject string) error {
	if err := message.ValidSubject(subject); err != nil {
		return clienterr.Refusal(ErrInvalidArgument, err, "%v", err)
	}
	return nil
}

// check is checkMessage with what the options of the publisher demand.
func (p *Publisher) check(m *message.Message) error {
	if err := checkMessage(m); err != nil || !p.cfg.bySubject {
		return err
	}
	return checkSubject(m.Subject())
}
