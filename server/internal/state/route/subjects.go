package route

import (
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
)

// endpointsShown bounds the endpoints that an error about subjects names.
const endpointsShown = 8

// EndpointOf finds the endpoint that has all subjects of some patterns.
func (fd *Finder) EndpointOf(who access.Principal, patterns []string) (*realm.Endpoint, error) {
	v, err := fd.defined()
	if err != nil {
		return nil, err
	}
	return endpointOf(v.Realm, who, patterns)
}

// endpointOf answers as if the realm had only the endpoints that the user may know. That hides no messages from a
// subscriber: the patterns lie within one endpoint, and the subjects of endpoints never overlap.
func endpointOf(r *realm.Realm, who access.Principal, patterns []string) (*realm.Endpoint, error) {
	if n := len(patterns); n == 0 || n > message.MaxMatcherValues {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the request has %d subjects; give 1 to %d", n, message.MaxMatcherValues)
	}
	for _, p := range patterns {
		if err := message.ValidPattern(p); err != nil {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%.1000v", err)
		}
	}
	var touched []*realm.Endpoint
	for i := 0; i < len(r.Endpoints) && len(touched) <= endpointsShown; i++ {
		if e := &r.Endpoints[i]; len(e.Subjects) > 0 && knows(r, who, e) && overlap(patterns, e.Subjects) {
			touched = append(touched, e)
		}
	}
	if len(touched) > 1 {
		return nil, severalEndpoints(touched)
	}
	which := "no endpoint"
	if r.Security != nil {
		which += fmt.Sprintf(" on which user %q has a permission", who.Name)
	}
	if len(touched) == 0 {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, "%s has the subject %q; list it in the key subjects of an endpoint, or name the endpoint%s",
			which, patterns[0], misspelt(patterns[0]))
	}
	e := touched[0]
	for _, p := range patterns {
		if !message.Within(p, e.Subjects) {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, "%s has all of %q; endpoint %s has only %.1000s; narrow the subjects, or name the endpoint", which, p, e.Name, strings.Join(e.Subjects, ", "))
		}
	}
	return e, nil
}

// overlap reports whether a subject matches a pattern of each list.
func overlap(some, others []string) bool {
	return slices.ContainsFunc(some, func(a string) bool {
		return slices.ContainsFunc(others, func(b string) bool {
			_, ok := message.Overlap(a, b)
			return ok
		})
	})
}

func severalEndpoints(touched []*realm.Endpoint) *fault.Fault {
	names := make([]string, len(touched))
	for i, e := range touched {
		names[i] = e.Name
	}
	if len(names) > endpointsShown {
		names[endpointsShown] = "..."
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the subjects belong to several endpoints (%s), and a durable has one store; subscribe at each endpoint, and join the subscriptions with client.Merge", strings.Join(names, ", "))
}

// Warnings returns the warnings about a subscriber's matcher. stored is that of its durable.
func (t *Target) Warnings(who access.Principal, matcher, stored string) []string {
	if matcher == "" {
		return nil
	}
	warnings := t.doubts(who, matcher)
	if message.PresenceWarning(matcher) == "" || t.isVirtual() {
		return warnings
	}
	if old := message.PresenceWarning(stored); old != "" {
		warnings = append(warnings, old)
	}
	return warnings
}

// doubts returns the probable mistakes in a matcher. They reveal no endpoint that the user may not know.
func (t *Target) doubts(who access.Principal, matcher string) []string {
	var offered []string
	if v := t.finder.Realm.View(); len(t.Store.Incoming) == 0 {
		for _, name := range t.Store.Endpoints {
			e := v.Endpoints[name]
			if len(e.Subjects) == 0 || !knows(v.Realm, who, &realm.Endpoint{Name: name, Store: t.Store.Name}) {
				return message.Warnings(matcher, nil, nil)
			}
			offered = append(offered, e.Subjects...)
		}
	}
	return message.Warnings(matcher, nil, offered)
}

// misspelt returns the end of an error about a pattern. It is empty unless the pattern looks like that of another system.
func misspelt(pattern string) string {
	if warnings := message.Warnings("", []string{pattern}, nil); len(warnings) > 0 {
		return ". Also, " + warnings[0]
	}
	return ""
}
