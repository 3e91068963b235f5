//go:build integration

package storm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/internal/disaster"
	"github.com/perdure/perdure/internal/testnet"
)

// TestDisasters runs one drill for each seed. No disk can be full here.
func TestDisasters(t *testing.T) {
	for seed := *seedFlag; seed < *seedFlag+*seedsFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l, states := disaster.Draw(seed, disaster.States[:len(disaster.States)-1])
			m := &machines{storm: &storm{}, byName: map[string]*node{}}
			defer func() {
				if t.Failed() {
					t.Log(m.report())
				}
			}()
			testnet.Bubble(t, func(t *testing.T) {
				m.ctx, m.cancel = context.WithCancel(t.Context())
				m.began, m.net = time.Now(), testnet.New()
				defer m.close()
				m.prepare(l, t.TempDir())
				if disaster.Run(t, m, l, seed, states); len(m.mu.problems) > 0 {
					t.Fail()
				}
			})
		})
	}
}

// machines are the servers of a drill. They use the logs and the network of a storm.
type machines struct {
	*storm
	byName map[string]*node
}

func (m *machines) prepare(l disaster.Layout, dir string) {
	m.storm.prepare(l.Servers(), l.Founders(), dir)
	for _, n := range m.nodes {
		m.byName[n.rig.Config.Name] = n
	}
}

func (m *machines) Start(name string) { m.start(m.byName[name]) }

func (m *machines) Data(name string) string { return m.byName[name].rig.Config.Data }

func (m *machines) Kill(servers ...string) {
	defer m.breakLinks(func(from, to string) bool { return slices.Contains(servers, from) || slices.Contains(servers, to) }, testnet.Link{Cut: true})()
	ended, cancel := context.WithCancel(m.ctx)
	cancel()
	var wg sync.WaitGroup
	for _, name := range servers {
		wg.Go(func() { m.stop(ended, m.byName[name]) })
	}
	wg.Wait()
}

func (m *machines) Connect(ctx context.Context, servers []string) (*client.Client, error) {
	var addresses []string
	for _, name := range servers {
		addresses = append(addresses, m.byName[name].rig.Config.ListenClient)
	}
	return client.Connect(ctx, strings.Join(addresses, ","), client.WithDialer(m.net.Host("operator").Dial))
}

// WayBack does what perdure cluster recover does.
func (m *machines) WayBack(ctx context.Context, operator *admin.Client, cluster string, _ []string) error {
	report, err := operator.LostMessages(ctx, admin.LostQuery{Cluster: cluster}, func(l *client.LostMessage) error {
		return failure(operator.RecoverMessages(ctx, l.Store, []*client.LostMessage{l}))
	})
	if err == nil && len(report.Warnings) > 0 {
		err = errors.New(strings.Join(report.Warnings, "; "))
	}
	return err
}
