package importer

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

// A subscriber makes room. A second run cuts the same batches, although the limit has changed.
func TestImportPassesASmallStore(t *testing.T) {
	for _, limit := range []string{"message_limit: 100", "byte_limit: 32KiB"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				const document = `realm: test
clusters: [{name: main, services: [{name: main-1, server: s1}], stores: [{name: flights, %s, durables: [{name: all, type: standard}]}]}]
endpoints: [{name: flights, store: flights, default_durable: all}]`
				cluster := perduretest.Start(t, perduretest.MemoryNetwork(), perduretest.Realm(fmt.Sprintf(document, limit)))
				r, text, o := &rig{client: cluster.Connect(t), dir: t.TempDir()}, numbered(600, false), Options{Timeout: time.Minute}
				done := make(chan struct{})
				go func() {
					defer close(done)
					wrong := text[:strings.Index(text, `{"fields":{"n":400}`)] + "{\"wrong\":1}\n"
					if report, err := r.run(t, "flights", wrong, o); report.Published < 300 || !report.Resumable {
						t.Errorf("%+v, %v", report, err)
					}
					_, err := r.client.Admin().ApplyRealm(t.Context(), fmt.Appendf(nil, document, "message_limit: 1000"), "realm.yaml")
					if err == nil {
						_, err = r.run(t, "flights", text, o)
					}
					if err != nil {
						t.Error(err)
					}
				}()
				r.want(t, 600)
				<-done
			})
		})
	}
}
