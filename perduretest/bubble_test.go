package perduretest_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// The tests of this file use synctest as users do: the clock begins in the year 2000, and no goroutine may outlast the test.

func TestDelayOfAnHour(t *testing.T) {
	t.Parallel()
	for _, servers := range testtier.Size([]int{1}, []int{1, 3}) {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := perduretest.StartCluster(t, servers, perduretest.MemoryNetwork()).Connect(t)
				s, began := subscribe(t, c, "default"), time.Now()
				if _, err := publisher(t, c, "default").Publish(t.Context(), &message.Message{DeliverAfter: time.Hour}); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour+time.Second)
				defer cancel()
				if _, err := s.Receive(ctx); err != nil || time.Since(began) < time.Hour {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}

func TestFaultsInABubble(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, ...perduretest.Option){
		"one server": testOneServer, "killed leaders": testKilledLeaders, "minority": testMinority, "own clients": testOwnClients,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { test(t, perduretest.MemoryNetwork()) })
		})
	}
}

// A goroutine that waits for another one's Kill must not stop the clock.
func TestTwoKillsAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &refusals{T: t}
		cluster := perduretest.StartCluster(f, 3, perduretest.MemoryNetwork())
		var kills sync.WaitGroup
		for range 2 {
			kills.Go(func() { cluster.Kill("s1") })
		}
		if kills.Wait(); !strings.Contains(f.said, "call Restart first") {
			t.Errorf("the second Kill says %q", f.said)
		}
	})
}

// refusals is a t that continues after one failure.
type refusals struct {
	*testing.T
	said string
}

func (r *refusals) Fatalf(format string, args ...any) { r.said = fmt.Sprintf(format, args...) }

func TestOwnClients(t *testing.T) {
	t.Parallel()
	t.Run("sockets", func(t *testing.T) { testOwnClients(t) })
	t.Run("bubble", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testOwnClients(t, perduretest.MemoryNetwork()) })
	})
	t.Run("memory without a bubble", func(t *testing.T) { testOwnClients(t, perduretest.MemoryNetwork()) })
}

func testOwnClients(t *testing.T, opts ...perduretest.Option) {
	cluster := perduretest.Start(t, append(opts, perduretest.HTTP())...)
	c, err := client.Connect(limited(t), cluster.Addresses(), client.WithDialer(cluster.Dial))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(limited(t))
	web := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return cluster.Dial(ctx, address)
	}}}
	url := cluster.URLs()[0] + "/v1/endpoints/default/messages?timeout=1m"
	request, err := http.NewRequestWithContext(limited(t), http.MethodPost, url, strings.NewReader("by HTTP"))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/octet-stream")
	answer, err := web.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	if err := answer.Body.Close(); err != nil || answer.StatusCode != http.StatusOK {
		t.Fatal(answer.Status, err)
	}
	receive(t, subscribe(t, c, "default"), "by HTTP")
}

func TestSocketsInABubbleAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer func() {
			if got := fmt.Sprint(recover()); !strings.Contains(got, "option MemoryNetwork") {
				t.Errorf("it says %q", got)
			}
		}()
		var e perduretest.Example
		defer e.End()
		perduretest.Start(&e)
	})
}
