//go:build integration && prometheus

package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/message"
)

// TestAlertsFire brings about the cause of every alert on real servers. Afterwards each metric
// of the alerts and dashboards must have moved, and each panel must have data.
func TestAlertsFire(t *testing.T) {
	fleet, _ := harness.NewDisturbed(t, 3)
	fleet.Tolerate("") // the test causes errors on purpose
	fleet.ServeAMQP()
	s := openShop(t, fleet, linkedDefinition+"amqp: {vhosts: [{name: /, cluster: main}]}\n")
	lone := harness.New(t, 1)
	lone.Tolerate("backup failed", "state directory")
	pair := harness.New(t, 1)
	pair.Tolerate("")
	pair.Add("s2")
	limit, err := s.sum(s.ctx, `client_connections_limit server="s1"`)
	s.must(err)
	p := startPrometheus(t, hastened(t, map[string]string{
		"_entries > 10000": "_entries > 20", "])) > 900": "])) > 2", "_limit > 0.9": fmt.Sprintf("_limit > %g", 15/limit),
		"cluster_backup_interval_seconds + 600": "cluster_backup_interval_seconds + 1",
		"perdure_backup_interval_seconds + 600": "perdure_backup_interval_seconds + 1",
		"failing_seconds) > 120":                "failing_seconds) > 0", "seconds) > 1800": "seconds) > 1", "lag_seconds) > 60": "lag_seconds) > 1",
		"oldest_seconds > 900": "oldest_seconds > 2", "letter_seconds > 300": "letter_seconds > 2",
	}), map[string][]*harness.Node{"shop": s.Nodes, "lone": lone.Nodes, "pair": pair.Nodes})

	s.publish("orders", 1)
	sub := s.subscribe()
	s.must(s.receive(sub).AckSync(s.ctx))
	p.until(`count(perdure_server_ready == 1) == 3 and absent(ALERTS)`, nil)

	s.troubleQueues(p)
	s.troubleMessages(p, sub)
	s.troubleData(p)
	s.troubleLink(p)
	s.troubleResources(p)
	troubleLoneServer(t, p, lone)
	s.troubleClusters(p)
	troubleSites(t, p, pair)

	for _, name := range alertNames(t) {
		if !p.fired[name] {
			t.Errorf("the test does not make %s fire", name)
		}
	}
	checkMovement(t, p)
	checkPanels(t, p)
}

func (s *shop) troubleMessages(p *prometheus, sub *client.Subscription) {
	const orders = `store="orders"`
	s.publish("orders", 11)
	p.fires("PerdureMessagesWait", orders, nil)
	// This message stays pending, and must not keep the alert on.
	_, delayErr := s.client.Tx().Publish("orders", &message.Message{DeliverAfter: time.Hour}).Commit(s.ctx)
	s.must(delayErr)
	p.fires("PerdureManyRedeliveries", orders, func() { s.must(s.receive(sub).Nack()) })
	s.must(s.receive(sub).Reject("burnt"))
	p.fires("PerdureDeadLetters", orders, nil)
	for range 10 {
		s.must(s.receive(sub).AckSync(s.ctx))
	}
	p.ends("PerdureMessagesWait")
	s.must(sub.Close(s.ctx))
	s.publish("brief", 3)
	p.fires("PerdureMessagesDropped", `store="brief"`, nil)
	s.publish("small", 10)
	p.fires("PerdureStoreNearlyFull", `store="small"`, nil)
	p.fires("PerdurePublishingRefused", `reason="STORE_FULL"`, func() {
		if err := s.offer("small"); !errors.Is(err, client.ErrStoreFull) {
			s.t.Fatalf("publishing to a full store: %v", err)
		}
	})
	for i := range 251 {
		_, err := s.client.Admin().EnsureDurable(s.ctx, "orders", fmt.Sprint("d", i))
		s.must(err)
	}
	p.until(`perdure_store_unlisted_durables > 0`, nil)
	for i := range 251 { // their series make scrapes slow
		s.must(s.client.Admin().DeleteDurable(s.ctx, "orders", fmt.Sprint("d", i)))
	}
}

// linkedDefinition has a link from the store branch to the store hub, which keeps nothing.
var linkedDefinition = strings.Replace(definition, "endpoints:\n", `      - {name: branch, endpoint: true}
      - {name: hub}
links:
  - {name: up, from: branch, to: hub, message_limit: 2, discard: oldest}
endpoints:
`, 1)

func (s *shop) troubleLink(p *prometheus) {
	const pair = `link="up", from="branch", to="hub"`
	readOnly := func(on bool) {
		_, err := admin.New(s.client).SetReadOnly(s.ctx, "main", "hub", on)
		s.must(err)
	}
	publish := func() { s.publish("branch", 1) }
	readOnly(true)
	publish()
	p.fires("PerdureLinkStalled", pair, nil)
	p.fires("PerdureLinkBehind", pair, nil)
	p.fires("PerdureLinkDropsMessages", pair, publish)
	readOnly(false)
	p.until(`rate(perdure_link_forwarded_messages_total[10s]) > 0`, publish)
	p.fires("PerdureLinkMessagesUnwanted", pair, publish)
	p.fires("PerdureMessagesUnwanted", `store="hub"`, publish)
	p.ends("PerdureLinkStalled")
}

func (s *shop) troubleResources(p *prometheus) {
	n := s.Other(s.Leader("main"))
	on := fmt.Sprintf("server=%q", n.Name)
	n.SlowDisk(true)
	p.fires("PerdureSlowFsync", on, func() { s.publish("orders", 1) })
	n.SlowDisk(false)

	n.FillDisk(true)
	p.fires("PerdureDiskNearlyFull", on, nil)
	p.fires("PerdureDiskFull", on, nil)
	n.FillDisk(false)
	p.ends("PerdureDiskFull")

	n.HangDisk(faulty.HangWrites)
	p.fires("PerdureServerUnfit", on+`,cause="disk"`, func() { s.publish("orders", 1) })
	n.HangDisk(faulty.HangNothing)
	p.ends("PerdureServerUnfit")

	n.FillMemory(true)
	p.fires("PerdureMemoryLow", on, nil)
	p.fires("PerdureMemoryFull", on, nil)
	n.FillMemory(false)
	p.ends("PerdureMemoryFull")

	// The leader holds proposals while its own disk is slow.
	leader := s.Leader("main")
	leader.SlowDisk(true)
	p.until(`max_over_time(perdure_cluster_queued_bytes[1m]) > 0`, func() { s.publish("orders", 1) })
	leader.SlowDisk(false)

	// The server holds memory for a call until its request arrives.
	unfinished, finish := context.WithCancel(s.ctx)
	_, err := s.Admin(n).LoadCluster(unfinished)
	s.must(err)
	p.until(`perdure_client_buffer_bytes > 0`, nil)
	finish()

	for range 16 {
		_, err := s.Admin(n).Status(s.ctx, nil) // a new connection each time
		s.must(err)
	}
	p.fires("PerdureConnectionsNearLimit", on, nil)
}

// troubleLoneServer starts a realm of one server, whose certificate is old and whose backups fail.
func troubleLoneServer(t *testing.T, p *prometheus, f *harness.Fleet) {
	n, dir := f.Nodes[0], t.TempDir()
	authority, root, err := certs.NewAuthority("peers", time.Now(), 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(valid time.Duration) {
		pair, err := authority.Issue(certs.Subject{Name: n.Name}, time.Now(), valid)
		for name, text := range map[string][]byte{"ca": root.Cert, "cert": pair.Cert, "key": pair.Key} {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	issue(time.Hour)
	states := filepath.Join(dir, "states")
	n.Flags = []string{"--backup-to", filepath.Join(states, "realm"), "--backup-every", "1s"}
	n.StartWith("--state-dir", states, "--peer-tls-ca", filepath.Join(dir, "ca"), "--peer-tls-cert", filepath.Join(dir, "cert"), "--peer-tls-key", filepath.Join(dir, "key"))
	n.Ready()
	f.Apply("realm: lone\nclusters:\n  - name: one\n    backup: {every: 1s, keep: 2}\n    services: [{name: one-1, server: s1}]\n    stores: [{name: one}]\n")
	p.fires("PerdureCertificateExpires", `job="lone", use="peers"`, nil)
	issue(2 * time.Hour)
	p.until(`perdure_certificate_expiry_timestamp_seconds - time() > 3600`, nil)

	p.until(`resets(perdure_cluster_backup_age_seconds[1m]) > 1`, nil)
	p.until(`resets(perdure_backup_age_seconds[1m]) > 0`, nil)
	if err := errors.Join(os.Rename(states, states+".gone"), os.WriteFile(states, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	p.fires("PerdureBackupOverdue", `cluster="one"`, nil)
	p.fires("PerdureRealmBackupOverdue", `job="lone"`, nil)
	n.Kill()
	p.fires("PerdureMetricsMissing", `job="lone"`, nil)
}

func (s *shop) troubleClusters(p *prometheus) {
	const main = `cluster="main"`
	admin := admin.New(s.client)
	_, err := admin.SuspendCluster(s.ctx, "main")
	s.must(err)
	p.fires("PerdureClusterSuspended", main, nil)
	s.must(admin.ResumeCluster(s.ctx, "main"))
	p.ends("PerdureClusterSuspended")

	turn := 0
	p.fires("PerdureLeaderChangesOften", main, func() {
		turn++
		_, _ = admin.LeadCluster(s.ctx, "main", fmt.Sprint("main-", 1+turn%3)) // after a failure, the next turn tries again
	})

	s1, s2, s3 := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s3.Kill()
	p.fires("PerdureServerDown", `peer="s3"`, nil)
	p.fires("PerdureServiceLags", `member="main-3"`, func() { s.publish("orders", 1) })
	s2.Kill()
	p.fires("PerdureClusterWithoutLeader", main, nil)
	s3.Wipe() // without its data, it cannot return while s2 is down
	s3.Start()
	p.fires("PerdureServiceNotRunning", `server="s3"`, nil)
	s2.Start()
	s3.Ready()
	p.until(`count(perdure_cluster_service_running{job="shop"} == 1) == 6`, nil)
	p.ends("PerdureClusterWithoutLeader")
	p.ends("PerdureServerDown")

	s2.Kill()
	s1.Kill()
	s3.Kill()
	p.fires("PerdureMetricsMissing", `job="shop"`, nil)
}

// troubleSites starts two sites of one server each, and kills the standby.
func troubleSites(t *testing.T, p *prometheus, f *harness.Fleet) {
	const main = `job="pair", cluster="main"`
	s := openShop(t, f, `realm: pair
sites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]
clusters:
  - {name: main, sites: [east, west], standby: sync, stores: [{name: orders, endpoint: true}]}
`)
	p.until(`perdure_standby_unprotected == 0 and perdure_standby_waiting == 0`, nil)
	f.Node("s2").Kill()
	p.fires("PerdureWaitsForStandbySite", main, nil)
	_, err := admin.New(s.client).ReleaseSite(s.ctx, "west", "")
	s.must(err)
	p.fires("PerdureClusterUnprotected", main, nil)
	s.publish("orders", 1)
	p.fires("PerdureStandbySiteBehind", main, nil)
}

// settings are metrics that only change with the configuration or the machine.
var settings = []string{
	"perdure_amqp_store_info", "perdure_amqp_queue_purpose_info",
	"perdure_server_info", "perdure_client_connections_limit", "perdure_log_disk_size_bytes", "perdure_memory_limit_bytes",
	"perdure_store_limit_bytes", "perdure_store_limit_messages", "perdure_cluster_backup_interval_seconds", "perdure_backup_interval_seconds",
}

func checkMovement(t *testing.T, p *prometheus) {
	for _, name := range usedMetrics(t) {
		expression := fmt.Sprintf("changes(%s[1h]) > 0", name)
		if slices.Contains(settings, name) {
			expression = fmt.Sprintf("max_over_time(%s[1h]) > 0", name)
		}
		if found, err := p.now(t.Context(), expression); err != nil || len(found) == 0 {
			t.Errorf("%s has no result: %v", expression, err)
		}
	}
}

func checkPanels(t *testing.T, p *prometheus) {
	files, err := filepath.Glob("../../deploy/grafana/*.json")
	if err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$job", "shop", "$cluster", ".*", "$store", ".*", "$vhost", ".*", "${queue:raw}", ".*",
		"$__rate_interval", "10s", "$__range", "1h")
	for _, file := range files {
		var dashboard struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		text, err := os.ReadFile(file)
		if err = errors.Join(err, json.Unmarshal(text, &dashboard)); err != nil || len(dashboard.Panels) == 0 {
			t.Fatalf("%s has no panels: %v", file, err)
		}
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				found, err := p.ever(ctx, "("+variables.Replace(target.Expr)+") > 0")
				cancel()
				if err != nil || len(found) == 0 {
					t.Errorf("%s: the panel %q never rose above 0: %s: %v", filepath.Base(file), panel.Title, target.Expr, err)
				}
			}
		}
	}
}
