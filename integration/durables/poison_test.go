//go:build integration

package durables

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const poisonRealm = `
realm: poison
clusters:
  - name: main
    durability: async
    services: [{name: m1, server: s1}]
    stores:
      - name: jobs
        durables: [{name: work, type: shared, prefetch: 10000, max_deliveries: 3, dead_letter: failed}]
      - {name: failed}
endpoints:
  - {name: jobs, store: jobs, default_durable: work}
`

// One message that always fails does not hold up the others, becomes a dead letter, and keeps
// nothing on the disk of what was published with it. make poison does it with ten million messages.
//
//lint:ignore house integration tests keep real sockets and real stalls
func TestPoison(t *testing.T) {
	n := 300_000
	if text := os.Getenv("PERDURE_POISON"); text != "" {
		var err error
		if n, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	files := filepath.Dir(t.TempDir()) // the servers' files will be there, too
	cluster := perduretest.StartCluster(t, 1, perduretest.Realm(poisonRealm), perduretest.OnDisk())
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := cluster.Connect(t)
	s, err := c.Subscribe(ctx, "jobs")
	if err != nil {
		t.Fatal(err)
	}
	published := make(chan error, 1)
	go func() { published <- publishPoison(ctx, c, n) }()
	start, good, failed := time.Now(), 0, 0
	for good < n-1 {
		batch, err := s.Fetch(ctx, 10_000)
		if err != nil {
			t.Fatalf("after %d good messages: %v", good, err)
		}
		for _, d := range batch {
			if string(d.Body()[:6]) == "poison" {
				failed++
				err = d.Nack()
			} else {
				good++
				err = d.Ack()
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := <-published; err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages in %v", good, time.Since(start).Round(time.Millisecond))
	for letter := false; !letter; {
		for l, err := range c.Admin().DeadLetters(ctx, "failed", client.Letters{}) {
			if err != nil {
				t.Fatal(err)
			}
			letter = l.Durable == "work"
		}
	}
	if failed != 3 {
		t.Errorf("the message failed %d times, want 3", failed)
	}
	// The journal frees whole segments, so something is left that does not depend on n.
	const most = 200 << 20
	for size := sizeOf(t, files); size > most; size = sizeOf(t, files) {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("the servers' files have %d MiB, and nothing is pending but a dead letter", size>>20)
		}
	}
	t.Logf("files have %d MiB, %d MiB were published", sizeOf(t, files)>>20, n*100>>20)
}

// publishPoison publishes n messages of 100 bytes. The one in the middle is poison.
func publishPoison(ctx context.Context, c *client.Client, n int) error {
	p, err := c.Publisher(ctx, "jobs")
	if err != nil {
		return err
	}
	defer p.Close(ctx)
	for i := range n {
		word := "good"
		if i == n/2 {
			word = "poison"
		}
		p.PublishAsync(ctx, &message.Message{Body: fmt.Appendf(nil, "%-100s", word)}) // Flush tells of errors
	}
	return p.Flush(ctx)
}

func sizeOf(t *testing.T, dir string) (size int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil // files come and go
		}
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}
