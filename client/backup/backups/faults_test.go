//go:build integration

package backups

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

const shop = "{realm: r, clusters: [{name: a, services: [{name: a-1, server: s1}], stores: [{name: a, endpoint: true, durables: [{name: d, type: shared}]}]}]}"

// drill is a realm with a bucket.
type drill struct {
	*testing.T
	store    *imitation
	place    *Place
	node     *apitest.Node
	client   *client.Client
	messages uint64
}

func newDrill(t *testing.T) *drill {
	d := &drill{T: t, store: imitate(t), node: apitest.Start(t, 1, shop)[0]}
	d.place, d.client = d.store.open(t), d.node.Connect()
	d.publish(4096)
	return d
}

func (d *drill) publish(size int) {
	body := make([]byte, size)
	must(rand.Read(body))
	must(d.client.Publish(d.Context(), "a", &message.Message{Body: body}))
	d.messages++
}

// backUp and restore make the same calls as the commands.
func (d *drill) backUp(keep int) (*Added, error) {
	d.publish(1)
	if err := d.place.Prepare(d.Context()); err != nil {
		return nil, err
	}
	return d.place.Add(d.Context(), d.client, keep)
}

func (d *drill) restore(c *client.Client, keepDownloads bool) error {
	b, err := d.place.Choose(d.Context())
	if err != nil {
		return err
	}
	defer b.Close()
	if _, err := d.place.OtherRealm(d.Context(), b.Dir); err != nil {
		return err
	}
	if keepDownloads {
		must(0, b.KeepDownloads(1))
	}
	_, err = b.Restore(d.Context(), c)
	return err
}

// saved returns how many messages a restore would bring.
func (d *drill) saved() uint64 {
	b := must(d.place.Choose(d.Context()))
	must(0, b.Verify(d.Context()))
	return b.Manifest.Clusters[0].Messages
}

// breaking breaks request n of some work. A lasting fault also breaks its repetitions. hit is "" if there were fewer requests.
func (d *drill) breaking(n int, way string, lasting bool, work func() error) (hit string, err error) {
	if lasting {
		d.place.SetPatience(time.Second, nil)
	}
	d.store.set(func(r *http.Request) string {
		request := r.Method + " " + r.URL.String()
		n--
		if n == 0 {
			hit = request
		} else if !lasting || request != hit {
			return ""
		}
		return way
	})
	err = work()
	d.store.set(nil)
	if err != nil && (!lasting || hit == "") {
		d.Errorf("a single fault of %q ends the work: %v", hit, err)
	}
	return hit, err
}

// Each request fails in turn: once, which must not matter, and for good. Work that succeeds has the newest data. Other work can be repeated.
func TestEachRequestBreaks(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for name, test := range map[string]func(*drill, string, bool){"backup": breakBackups, "restore": breakRestores} {
		for _, way := range []string{"503", "404", "cut", "silence"} {
			for _, lasting := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/lasting=%v", name, way, lasting), func(t *testing.T) {
					t.Parallel()
					testnet.Bubble(t, func(t *testing.T) { test(newDrill(t), way, lasting) })
				})
			}
		}
	}
}

func breakBackups(d *drill, way string, lasting bool) {
	must(d.backUp(1))
	for n := 1; ; n++ {
		hit, err := d.breaking(n, way, lasting, func() error {
			_, err := d.backUp(1)
			return err
		})
		if saved := d.saved(); saved != d.messages && (err == nil || saved != d.messages-1) {
			d.Fatalf("after a fault of %q, the place has %d of %d messages: %v", hit, saved, d.messages, err)
		}
		if lasting {
			must(d.backUp(1))
		}
		if list := must(d.place.List(d.Context())); len(list) != 1 || list[0].Messages != d.messages {
			d.Fatalf("after a fault of %q, %d backups remain", hit, len(list))
		}
		if hit == "" {
			d.enough(n, 20)
			return
		}
	}
}

func breakRestores(d *drill, way string, lasting bool) {
	must(d.backUp(0))
	must(d.backUp(0))
	must(0, d.client.Close(d.Context()))
	d.node.Kill()
	for n := 1; ; n++ {
		node := apitest.Start(d.T, 1, "")[0]
		c := node.Connect()
		hit, err := d.breaking(n, way, lasting, func() error { return d.restore(c, false) }) // so the load has requests too
		if err != nil {
			must(0, d.restore(c, true))
		}
		if got := must(c.Admin().Durable(d.Context(), "a", "d")).Pending; got != d.messages {
			d.Fatalf("after a fault of %q, the realm has %d of %d messages", hit, got, d.messages)
		}
		must(0, c.Close(d.Context()))
		node.Kill()
		if hit == "" {
			d.enough(n, 10)
			return
		}
	}
}

func (d *drill) enough(requests, least int) {
	if requests < least {
		d.Errorf("the work had only %d requests", requests)
	}
}

func TestRestoreDownloadsOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t)
		must(d.backUp(0))
		var downloads atomic.Int64
		d.store.set(func(r *http.Request) string {
			if strings.HasSuffix(r.URL.Path, ".state") {
				downloads.Add(1)
			}
			return ""
		})
		c := apitest.Start(t, 1, "")[0].Connect()
		for range 2 {
			if err := d.restore(c, true); err != nil || downloads.Swap(0) != 1 {
				t.Errorf("the state was not downloaded once: %v", err)
			}
		}
	})
}

// A server gives up a reader that has stalled for a minute. The backup must then save the cluster again, and not omit it.
func TestOutageOutlastsTheSave(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t)
		for range 48 {
			d.publish(512 << 10)
		}
		d.place.bucket().LeastPart = 1 << 20
		end := time.Now().Add(2 * time.Minute)
		d.store.set(func(r *http.Request) string {
			if r.URL.Query().Has("partNumber") && time.Now().Before(end) {
				return "503"
			}
			return ""
		})
		if _, err := d.backUp(0); err != nil || d.saved() != d.messages {
			t.Error(err)
		}
	})
}

func TestFailedListHidesNoBackup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t)
		if _, err := d.place.Choose(t.Context()); !errors.Is(err, backup.NoBackup) || !strings.Contains(err.Error(), "delete markers") {
			t.Errorf("without backups: %v", err)
		}
		must(d.backUp(0))
		must(d.backUp(0))
		for _, withheld := range []string{"prefix=shop%2F000002", "shop/000002"} {
			d.store.set(func(r *http.Request) string {
				if strings.Contains(r.URL.String(), withheld) {
					return "NoSuchKey"
				}
				return ""
			})
			if b, err := d.place.Newest(t.Context()); err == nil {
				t.Errorf("without %s, the choice is %s", withheld, b.Dir)
			}
		}
	})
}

// The policy demands encryption, and allows neither a deletion nor the list of uploads.
func TestProtectedBucket(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t)
		d.store.set(func(r *http.Request) string {
			uploads := r.URL.Query().Has("uploads")
			begins := uploads || r.Method == http.MethodPut && r.URL.RawQuery == ""
			encrypts := r.Header.Get("X-Amz-Server-Side-Encryption") == "aws:kms" && r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") == "k"
			if r.Method == http.MethodDelete || begins != encrypts {
				return "403"
			}
			return ""
		})
		if _, err := d.backUp(0); !strings.Contains(fmt.Sprint(err), "AWS_SERVER_SIDE_ENCRYPTION") {
			t.Errorf("without encryption: %v", err)
		}
		d.place = d.store.open(t, "AWS_SERVER_SIDE_ENCRYPTION=aws:kms", "AWS_SSE_KMS_KEY_ID=k")
		if a := must(d.backUp(0)); a.Remains != nil || a.Untidy != nil {
			t.Errorf("keeping all: %+v", a)
		}
		if a := must(d.backUp(1)); a.Remains == nil || a.Untidy == nil || d.saved() != d.messages {
			t.Errorf("keeping one: %+v", a)
		}
		if files := must(d.place.Recent(t.Context()))[0].files; len(files) != 3 {
			t.Errorf("the backup has %v", files)
		}
	})
}
