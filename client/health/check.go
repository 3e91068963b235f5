package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
)

// lookAgain is the time between two looks at the clusters. A service that does not have
// after this time what was committed before it is behind.
const lookAgain = 500 * time.Millisecond

// formingTimeout limits how long Status asks what a new realm waits for.
const formingTimeout = time.Second

// Examination is the health of a whole realm. It is the answer of GET /health in the HTTP API.
type Examination struct {
	Report
	// Attention has a line for each problem of the realm, a server, a cluster or a durable.
	Attention []string `json:"attention"`
	// Notices are about messages that wait for an operator or a program, the most urgent first. They do not
	// change Healthy. MoreNotices counts those that are left out.
	Notices     []Notice `json:"notices"`
	MoreNotices int      `json:"more_notices,omitempty"`
}

// Examine judges the realm with all its servers and clusters. The result is healthy if nothing needs
// attention. An unhealthy realm is no error, so read Healthy.
func Examine(ctx context.Context, c *client.Client) (*Examination, error) {
	var first, last *client.Status
	report, err := awaitHealth(ctx, func(ctx context.Context) (*client.Status, error) {
		s, err := c.Admin().BriefStatus(ctx, true)
		if s, err = formed(ctx, c, s, err); err == nil && (first == nil || ctx.Err() == nil) {
			if last = s; first == nil {
				first = s
			}
		}
		return s, err
	}, Options{})
	if err != nil {
		return nil, err
	}
	e := &Examination{Report: *report, Attention: append([]string{}, attention(last, commitsOf(first))...)}
	e.Notices, e.MoreNotices = notices(last)
	e.Healthy = e.Healthy && len(e.Attention) == 0
	return e, nil
}

// Options say what [Check] judges, and for how long.
type Options struct {
	// Clusters names the clusters to judge. If it is empty, Check judges all. A name includes the parts
	// that the cluster has for other storage classes.
	Clusters []string
	// Wait makes Check look again until the clusters are healthy or the context ends. It also waits for
	// a new realm to form.
	Wait bool
	// Progress, if not nil, gets the result of [Judge] for these clusters at each look.
	Progress func(*Report)
}

// Check judges clusters. If the context ends after a first look, Check returns the last report and no
// error. A cluster that the realm lacks is an error that matches [client.ErrNoSuchCluster].
func Check(ctx context.Context, c *client.Client, o Options) (*Report, error) {
	return awaitHealth(ctx, func(ctx context.Context) (*client.Status, error) { return Status(ctx, c) }, o)
}

// awaitHealth does the work of Check with the statuses that ask returns.
func awaitHealth(ctx context.Context, ask func(context.Context) (*client.Status, error), o Options) (*Report, error) {
	var before committed
	var last *Report
	for {
		s, err := ask(ctx)
		switch {
		case ctx.Err() != nil && last != nil:
			return last, nil // this answer may lack servers that had no time to answer
		case err != nil && (!o.Wait || ctx.Err() != nil || !errors.Is(err, client.ErrRealmForming)):
			return nil, err
		case err == nil:
			now := commitsOf(s)
			looked := before != nil
			if !looked {
				before = now
			}
			if err := requireClusters(s, o.Clusters); err != nil {
				return nil, err
			}
			last = judge(s, before, o.Clusters)
			if o.Progress != nil {
				o.Progress(judge(s, nil, o.Clusters))
			}
			before = now
			if last.Healthy || !o.Wait && (looked || !last.lags()) {
				return last, nil
			}
		}
		select {
		case <-ctx.Done():
			if last == nil {
				return nil, err
			}
			return last, nil
		case <-time.After(lookAgain):
		}
	}
}

// requireClusters returns an error if a status lacks one of the named clusters.
func requireClusters(s *client.Status, names []string) error {
	for _, name := range names {
		if !slices.ContainsFunc(s.Clusters, func(c client.ClusterStatus) bool { return c.Name == name || c.PartOf == name }) {
			return &client.Error{Reason: "NO_SUCH_CLUSTER", Message: fmt.Sprintf("no cluster %q in the realm's revision %v",
				name, usertext.Revision(s.Revision))}
		}
	}
	return nil
}

// Attention lists what needs attention in s, a status that the caller has just got. If a service is
// behind, Attention asks for a second status and judges that.
func Attention(ctx context.Context, c *client.Client, s *client.Status) ([]string, error) {
	before := commitsOf(s)
	if judge(s, before, nil).lags() {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(lookAgain):
		}
		var err error
		if s, err = Status(ctx, c); err != nil {
			return nil, err
		}
	}
	return attention(s, before), nil
}

// Status returns the status of a realm that has formed. While a new realm forms, its servers report an
// empty status, which would look healthy. Then Status returns an error that matches
// [client.ErrRealmForming] and says what the realm waits for.
func Status(ctx context.Context, c *client.Client) (*client.Status, error) {
	s, err := c.Admin().Status(ctx)
	return formed(ctx, c, s, err)
}

// formed returns the result of a request for the status, or an error if the realm is forming.
func formed(ctx context.Context, c *client.Client, s *client.Status, err error) (*client.Status, error) {
	if err != nil || s.Realm != "" || s.Revision != 0 {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, formingTimeout)
	defer cancel()
	_, err = admin.New(c).GetRealm(ctx, 0)
	var answered *client.Error
	if errors.Is(err, client.ErrRealmForming) && errors.As(err, &answered) {
		return nil, answered
	}
	return s, nil
}
