//go:build integration

package monitoring

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

func TestMain(m *testing.M) { harness.Main(m) }

const patience = 90 * time.Second

const definition = `realm: shop
clusters:
  - name: main
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
      - name: orders
        dynamic_durable_limit: 20000
        durables:
          - {name: billing, type: shared, prefetch: 10, max_deliveries: 100000, dead_letter: failed}
      - name: failed
      - name: small
        byte_limit: 1MiB
        message_limit: 10
        durables:
          - {name: idle, type: standard}
      - name: brief
        byte_limit: 1MiB
        retention: {messages: 2}
        durables:
          - {name: hasty, type: shared, message_ttl: 100ms}
          - {name: narrow, type: shared, message_limit: 1, discard: oldest}
          - {name: prices, type: last-value, key: item}
endpoints:
  - {name: orders, store: orders, default_durable: billing, templates: [ftl.standard.template]}
  - {name: small, store: small}
  - {name: brief, store: brief}
`

// shop is a realm with that definition, and a client of it.
type shop struct {
	*harness.Fleet
	t          *testing.T
	ctx        context.Context
	client     *client.Client
	publishers map[string]*client.Publisher
}

func openShop(t *testing.T, f *harness.Fleet, definition string) *shop {
	f.StartAll()
	f.Apply(definition)
	ctx, cancel := context.WithTimeout(t.Context(), 6*patience)
	t.Cleanup(cancel)
	return &shop{f, t, ctx, f.Client(), map[string]*client.Publisher{}}
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// offer publishes one message, and waits for its outcome.
func (s *shop) offer(endpoint string) error {
	if s.publishers[endpoint] == nil {
		retry := client.RetryForever
		if endpoint == "small" {
			retry = 0 // its store becomes full
		}
		p, err := s.client.Publisher(s.ctx, endpoint, client.WithRetry(retry))
		if err != nil {
			return err
		}
		s.publishers[endpoint] = p
	}
	_, err := s.publishers[endpoint].Publish(s.ctx, &message.Message{Body: []byte("one pizza")})
	return err
}

func (s *shop) publish(endpoint string, n int) {
	s.t.Helper()
	for range n {
		s.must(s.offer(endpoint))
	}
}

func (s *shop) subscribe() *client.Subscription {
	s.t.Helper()
	sub, err := s.client.Subscribe(s.ctx, "orders")
	s.must(err)
	return sub
}

func (s *shop) receive(sub *client.Subscription) client.Delivery {
	s.t.Helper()
	d, err := sub.Receive(s.ctx)
	s.must(err)
	return d
}

// scrape returns the series of a server, by their names with labels.
func scrape(ctx context.Context, n *harness.Node) (map[string]float64, error) {
	body, err := get(ctx, "http://"+n.Ops+"/metrics")
	if err != nil {
		return nil, err
	}
	series := map[string]float64{}
	for line := range strings.Lines(string(body)) {
		if i := strings.LastIndexByte(line, ' '); i > 0 && line[0] != '#' {
			if series[line[:i]], err = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64); err != nil {
				return nil, err
			}
		}
	}
	return series, nil
}

func get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, answer.Status, body)
	}
	return body, err
}

// sum adds the series of all running servers that a selector such as `store_bytes store="a"` matches.
func (s *shop) sum(ctx context.Context, selector string) (total float64, err error) {
	name, label, _ := strings.Cut(selector, " ")
	found := false
	for _, n := range s.Nodes {
		if !n.Running() {
			continue
		}
		series, err := scrape(ctx, n)
		if err != nil {
			return 0, err
		}
		for key, value := range series {
			if strings.HasPrefix(key, "perdure_"+name+"{") && strings.Contains(key, label) {
				total, found = total+value, true
			}
		}
	}
	if !found {
		return 0, fmt.Errorf("no server has %s", selector)
	}
	return total, nil
}

// expect waits until each sum has its value.
func (s *shop) expect(want map[string]float64) {
	s.t.Helper()
	for selector, value := range want {
		s.await(selector, fmt.Sprint(value), func(got float64) bool { return got == value })
	}
}

// expectSome waits until each sum is above 0.
func (s *shop) expectSome(selectors ...string) {
	s.t.Helper()
	for _, selector := range selectors {
		s.await(selector, "more than 0", func(got float64) bool { return got > 0 })
	}
}

func (s *shop) await(selector, want string, ok func(float64) bool) {
	s.t.Helper()
	harness.Await(s.t, patience, selector, func(ctx context.Context) error {
		got, err := s.sum(ctx, selector)
		if err == nil && !ok(got) {
			err = fmt.Errorf("it is %v, want %s", got, want)
		}
		return err
	})
}
