package opscmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
)

// execute runs a command of this package.
func execute(t *testing.T, args ...string) (string, error) {
	var out bytes.Buffer
	root := &cobra.Command{Use: "perdure"}
	root.AddCommand(Commands(&cli.Program{Stdout: &out, Stderr: &out})...)
	cli.Finish(root)
	root.SetArgs(args)
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

// diagnose runs doctor. want is the beginning of a finding as "CHECK RESULT SERVER: TEXT". If it is
// empty, all results must be good.
func diagnose(t *testing.T, want string, args ...string) {
	t.Helper()
	out, err := execute(t, append([]string{"doctor", "-o", "json"}, args...)...)
	var r report
	if e := json.Unmarshal([]byte(out), &r); e != nil {
		t.Fatalf("%v, %v: %s", err, e, out)
	}
	found, attention := false, false
	for _, f := range r.Findings {
		found = found || strings.HasPrefix(fmt.Sprintf("%s %s %s: %s", f.Check, f.Result, f.Server, f.Text), want)
		attention = attention || f.Result == warning || f.Result == broken
		if f.Result != fine && (f.Advice == "" || want == "") || !slices.Contains(checks, f.Check) {
			t.Errorf("unexpected, or without advice: %+v", f)
		}
	}
	var needs *cli.NeedsAttention
	if !found || errors.As(err, &needs) != attention || r.Healthy == attention {
		t.Errorf("want %q; got %v and\n%s", want, err, r.text(0))
	}
	for line := range strings.Lines(r.text(80)) {
		if len([]rune(line)) > 81 && len(strings.Fields(line[23:])) > 1 {
			t.Errorf("too long for 80 columns: %s", line)
		}
	}
}

// patient is a server whose machine has the faults that a test gives it.
type patient struct {
	perdurepb.UnimplementedAdminServer
	realm   *ward
	report  *perdurepb.DiagnoseResponse
	ahead   time.Duration // of its clock
	refusal error
	down    bool
}

// ward is a realm of three patients.
type ward struct {
	old     bool // its definition is from before level 5
	s       [3]*patient
	servers []*perdurepb.ServerStatus
	cluster *perdurepb.ClusterStatus
	finds   []*perdurepb.Finding
	defines string // further keys of the cluster
	section string // further keys of the realm
}

func (p *patient) Status(context.Context, *perdurepb.StatusRequest) (*perdurepb.StatusResponse, error) {
	return &perdurepb.StatusResponse{
		Server: p.report.Server, Realm: "r", Revision: 1, Findings: p.realm.finds,
		Servers: p.realm.servers, Clusters: []*perdurepb.ClusterStatus{p.realm.cluster},
	}, nil
}

func (p *patient) GetRealm(context.Context, *perdurepb.GetRealmRequest) (*perdurepb.GetRealmResponse, error) {
	document := "realm: r\nclusters: [{name: main, services: [{name: a, server: s1}], " + p.realm.defines + "}]\n" + p.realm.section
	if _, stored, err := (realm.Site{SafeDefaults: !p.realm.old}).Read("", []byte(document)); err == nil {
		document = string(stored)
	}
	return &perdurepb.GetRealmResponse{Document: []byte(document)}, nil
}

func (p *patient) Diagnose(context.Context, *perdurepb.DiagnoseRequest) (*perdurepb.DiagnoseResponse, error) {
	r := proto.CloneOf(p.report)
	r.Received = time.Now().Add(p.ahead).UnixNano()
	r.Answered = r.Received
	return r, p.refusal
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// nowhere is an address on loopback at which no process can listen.
const nowhere = "127.0.0.1:0"

// admit starts three healthy servers that change has made ill, and returns the address of the first.
func admit(t *testing.T, change func(*ward)) string {
	w := &ward{cluster: &perdurepb.ClusterStatus{Name: "main", Durability: perdurepb.Durability_DURABILITY_SYNC}}
	w.defines = "stores: [{name: s, byte_limit: 1GiB}]"
	var listeners []net.Listener
	for i := range w.s {
		name := fmt.Sprint("s", i+1)
		listeners = append(listeners, listen(t))
		w.servers = append(w.servers, &perdurepb.ServerStatus{Name: name, Client: listeners[i].Addr().String(), Up: true, Core: true})
		w.cluster.Services = append(w.cluster.Services, &perdurepb.ServiceStatus{Name: "of-" + name, Server: name, State: "follower"})
		w.s[i] = &patient{realm: w, report: &perdurepb.DiagnoseResponse{
			Server: name, Version: cli.ReadVersion().Version, Data: "/data", Fsyncs: []uint64{1e6, 9e9, 2e6}, DiskBytes: 1 << 40, DiskFreeBytes: 11 << 30, OpenFiles: 4096,
			BacksUp:      true,
			Listeners:    []*perdurepb.DiagnosedListener{{Name: "client", Address: "127.0.0.1:1", Advertised: "127.0.0.1:1"}},
			Certificates: []*perdurepb.DiagnosedCertificate{{File: "a.crt", Expires: time.Now().AddDate(0, 0, 32).Unix()}},
			Peers:        []*perdurepb.DiagnosedPeer{{Name: fmt.Sprint("s", (i+1)%3+1), Address: "there", Outgoing: true}},
		}}
	}
	change(w)
	for i, p := range w.s {
		if p.down {
			w.servers[i].Client, w.servers[i].Up = nowhere, false
		}
	}
	for i, p := range w.s {
		g := grpc.NewServer()
		perdurepb.RegisterAdminServer(g, p)
		go func() { _ = g.Serve(listeners[i]) }()
		t.Cleanup(g.Stop)
	}
	return w.servers[0].Client
}

func TestDoctorFindsEachFault(t *testing.T) {
	for want, change := range map[string]func(*ward){
		"":                 func(*ward) {},
		"reach error s3: ": func(w *ward) { w.s[2].down = true },
		"reach note s3: ": func(w *ward) {
			w.s[2].down, w.servers[2].Core, w.cluster.Services = true, false, w.cluster.Services[:1]
		},
		"reach error s3: server s2 answers at":                     func(w *ward) { w.servers[2].Client = w.servers[1].Client },
		"peers error s1: has no connection to s2 at there: no way": func(w *ward) { w.s[0].report.Peers[0].Outgoing, w.s[0].report.Peers[0].Problem = false, "no way" },
		"ready warning s2: no leader":                              func(w *ward) { w.s[1].report.Unready = []string{"no leader"} },
		"ready warning : cluster main: full":                       func(w *ward) { w.cluster.Problems = []string{"full"} },
		"status warning : cluster main: letters stay":              func(w *ward) { w.cluster.Findings = []*perdurepb.Finding{{Text: "letters stay"}} },
		"status warning : messages are set aside":                  func(w *ward) { w.finds = []*perdurepb.Finding{{Text: "messages are set aside"}} },
		"versions warning : the servers differ":                    func(w *ward) { w.s[1].report.Version = "9" },
		"versions warning : the servers differ: 0.1.9 (abc) on s2": func(w *ward) { w.s[1].report.Version, w.s[1].report.BuildRevision = "0.1.9", "abc" },
		"versions note : this command is":                          func(w *ward) { w.s[0].report.Version, w.s[1].report.Version, w.s[2].report.Version = "9", "9", "9" },
		"quorum error : cluster main has no majority":              func(w *ward) { w.cluster.Services[0].State, w.cluster.Services[1].State = "fenced", "fenced" },
		"defaults warning : the definition has 2 defaults":         func(w *ward) { w.old = true },
		"quorum warning : the realm has 2 of 3":                    func(w *ward) { w.servers[1].Problem = "fenced" },
		"quorum warning : cluster main has 2 services":             func(w *ward) { w.cluster.Services[2].Reader = true },
		"quorum warning s1: has the services of-s1 and of-s2":      func(w *ward) { w.cluster.Services[1].Server = "s1" },
		"quorum note : cluster main has 1 service":                 func(w *ward) { w.cluster.Services = w.cluster.Services[:1] },
		"durability note : cluster main has durability memory":     func(w *ward) { w.cluster.Durability = perdurepb.Durability_DURABILITY_MEMORY },
		"durability note : cluster main has durability async":      func(w *ward) { w.cluster.Durability = perdurepb.Durability_DURABILITY_ASYNC },
		"security note s1: no TLS":                                 func(w *ward) { w.s[0].report.Listeners[0].Plain = true },
		"security warning s1: other machines can connect without":  func(w *ward) { w.s[0].report.Listeners[0].Plain, w.s[0].report.Listeners[0].Address = true, ":1" },
		"security warning s1: one CA vouches for servers":          func(w *ward) { w.s[0].report.OneAuthority = true },
		"security warning s1: it could not read the keys of the":   func(w *ward) { w.s[0].report.Issuers = []string{"https://login.example: 503"} },
		"security warning s1: other machines can connect, and":     func(w *ward) { w.s[0].report.Listeners[0].Address = ":1" },
		"security warning s1: the machine is not checked":          func(w *ward) { w.s[0].refusal = fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "no") },
		"config warning s1: others are told":                       func(w *ward) { w.s[0].report.Listeners[0].Advertised = "0.0.0.0:1" },
		"certificates warning s1: a.crt expires":                   func(w *ward) { w.s[0].report.Certificates[0].Expires -= 3 * 86400 },
		"certificates error s1: a.crt expired on 1970":             func(w *ward) { w.s[0].report.Certificates[0].Expires = 0 },
		"clock warning : the clock of s2 is":                       func(w *ward) { w.s[1].ahead = time.Minute },
		"clock warning : the clock of this machine is":             func(w *ward) { w.s[0].ahead, w.s[1].ahead, w.s[2].ahead = -time.Minute, -time.Minute, -time.Minute },
		"fsync note s1: median 20ms":                               func(w *ward) { w.s[0].report.Fsyncs[0] = 20e6 },
		"fsync warning s1: median 200ms":                           func(w *ward) { w.s[0].report.Fsyncs[0] = 200e6 },
		"fsync error s1: cannot write to /data: broken":            func(w *ward) { w.s[0].report.DiskProblem = "broken" },
		"disk warning s3: only 9.0 GiB":                            func(w *ward) { w.s[2].report.DiskFreeBytes = 9 << 30 },
		"files warning s3: the limit of open files is 1,024":       func(w *ward) { w.s[2].report.OpenFiles = 1024 },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			diagnose(t, want, "--connect", admit(t, change))
		})
	}
}

func TestChecklistForProduction(t *testing.T) {
	definition, err := realm.Parse("", []byte(`realm: r
clusters:
  - name: main
    services: [{name: a, server: s1}]
    stores:
      - name: s
        message_limit: 9
        durables: [{name: any, type: shared}, {name: five, type: shared, max_deliveries: 5, discard_failed: true}, {name: m, type: map}]
        templates: [{name: t, type: shared, max_deliveries: 5, discard_failed: true}]
  - {name: saved, backup: {every: 1h}, services: [{name: a, server: s1}], stores: [{name: a}, {name: b}, {name: c}, {name: d}, {name: e}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	r := &report{}
	r.production(definition, &client.Status{Clusters: []client.ClusterStatus{
		{Leader: "s1", Stores: []client.StoreStatus{{Name: "s", Durables: []client.DurableStatus{
			{Name: "any", Type: "shared", Subscribers: 1}, {Name: "five", Type: "shared"}, {Name: "m", Type: "map"},
			{Name: "made", Type: "standard", Dynamic: true, Subscribers: 1}, {Name: "of-t", Type: "shared", Dynamic: true, MaxDeliveries: 5, Subscribers: 1},
		}}}},
		{Stores: []client.StoreStatus{{Name: "a", Durables: []client.DurableStatus{{Name: "unknown", Type: "shared"}}}}},
	}}, false, nil)
	var got []string
	for _, f := range r.Findings {
		got = append(got, f.Text)
	}
	if want := []string{
		"5 stores have no limit, and can fill the disk: a, b, c and 2 more",
		"2 durables have no max_deliveries, so a message that always fails is delivered for ever: s/any, s/made",
		"1 durable has no subscriber, so messages pile up: s/five",
		"2 clusters have no scheduled backups that outlive the servers: main, saved",
	}; !slices.Equal(got, want) || r.finish() != 0 {
		t.Errorf("want only the notes %q:\n%s", want, r.text(0))
	}
	diagnose(t, "production note : 1 store has no limit", "--connect", admit(t, func(w *ward) { w.defines = "stores: [{name: s}]" }))
}

func TestChecklistAdvisesNoDeadLettersBesideKeyOrder(t *testing.T) {
	definition, err := realm.Parse("", []byte(`realm: r
clusters:
  - name: main
    services: [{name: a, server: s1}]
    stores: [{name: s, message_limit: 9, durables: [{name: ledger, type: shared, key_order: true}]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	store := client.StoreStatus{Name: "s"}
	for _, name := range []string{"ordered", "plain", "unknown"} {
		store.Durables = append(store.Durables, client.DurableStatus{Name: name, Type: "shared", Dynamic: true})
	}
	status := &client.Status{Clusters: []client.ClusterStatus{{Stores: []client.StoreStatus{store}}}}
	ordered := orderedDurables(t.Context(), definition, status, func(_ context.Context, _, name string) (*client.DurableInfo, error) {
		if name == "unknown" {
			return nil, client.ErrNoLeader
		}
		return &client.DurableInfo{Rules: client.Rules{KeyOrder: name == "ordered"}}, nil
	})
	r := &report{}
	r.production(definition, status, true, ordered)
	const want = "1 durable has no max_deliveries, so a message that always fails is delivered for ever: s/plain"
	if len(r.Findings) != 1 || r.Findings[0].Text != want {
		t.Errorf("want only the note %q:\n%s", want, r.text(0))
	}
}

func TestDoctorMissesTheAMQPListener(t *testing.T) {
	const section = "amqp: {vhosts: [{name: /, cluster: main, byte_limit: 1GiB}]}"
	diagnose(t, "config warning : the realm has 1 virtual host, but", "--connect", admit(t, func(w *ward) { w.section = section }))
	diagnose(t, "", "--connect", admit(t, func(w *ward) {
		w.section = section
		w.s[2].report.Listeners = append(w.s[2].report.Listeners, &perdurepb.DiagnosedListener{Name: "amqp", Address: "127.0.0.1:2"})
	}))
}

func TestChecklistForVirtualHosts(t *testing.T) {
	definition, err := realm.Parse("", []byte(`realm: r
clusters: [{name: main, services: [{name: a, server: s1}]}]
amqp: {vhosts: [{name: /, cluster: main}, {name: shop, cluster: main, byte_limit: 1GiB}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	r := &report{}
	r.production(definition, &client.Status{Clusters: []client.ClusterStatus{{Leader: "s1", Stores: []client.StoreStatus{
		{Name: "amqp", Durables: []client.DurableStatus{{Name: "a#b#tej7m2ec6e-2", Type: "shared", Dynamic: true, Subscribers: 1}}},
		{Name: "amqp.shop", Durables: []client.DurableStatus{{Name: "parked#tej7m2ec6e-3", Type: "shared", Dynamic: true, MaxDeliveries: 3}}},
		{Name: "amqp-letters", Durables: []client.DurableStatus{{Name: "letters", Type: "shared"}}},
	}}}}, true, nil)
	var got []string
	for _, f := range r.Findings {
		got = append(got, f.Text)
	}
	if want := []string{
		"1 virtual host has no limit, and can fill the disk: /",
		"1 queue has no x-delivery-limit, so a message that is always requeued is delivered for ever: a#b in /",
		"1 queue has no consumer, so messages pile up: parked in shop",
	}; !slices.Equal(got, want) || r.finish() != 0 {
		t.Errorf("want only the notes %q:\n%s", want, r.text(0))
	}
}

func TestDoctorReportsAWarningOnce(t *testing.T) {
	out, _ := execute(t, "doctor", "--connect", admit(t, func(w *ward) {
		w.cluster.Services[1].Server = "s1"
		w.cluster.Problems = []string{"full"}
		w.cluster.Warnings = []string{"full", "services of-s1 and of-s2 are both on server s1: losing it loses both; move one"}
	}))
	if strings.Count(out, "WARNING") != 2 {
		t.Errorf("want two warnings:\n%s", out)
	}
}

func TestDoctorReadsNoTexts(t *testing.T) {
	out, _ := execute(t, "doctor", "-o", "json", "--connect", admit(t, func(w *ward) {
		w.finds = []*perdurepb.Finding{
			{Kind: "virtual-host", Text: "x", Advice: "bind a queue", Problem: true},
			{Kind: "disk-hung", Server: "s3", Text: "x", Advice: "kill the server", Problem: true},
			{Kind: "nothing-to-recover", Server: "s1", Text: "x"},
		}
		w.cluster.Findings = []*perdurepb.Finding{{Kind: "shared-server", Server: "s1", Text: "x"}, {Kind: "nothing-to-recover", Server: "s1", Text: "x"}}
		w.cluster.Services[1].Server, w.cluster.Services[2].State = "s1", "waiting"
		w.s[2].report.DiskProblem, w.s[2].report.DiskHangs = "x", true
	}))
	var r report
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var got []string
	for _, f := range r.Findings {
		if f.Result != fine {
			got = append(got, f.Check+": "+f.Advice)
		}
	}
	slices.Sort(got)
	want := []string{
		"fsync: check that disk, and its other load",
		"queues: bind a queue",
		"quorum: move one to another server in the realm definition",
		"quorum: repair the disk that hangs before you stop another",
		"status: kill the server",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the advice is %q, want %q", got, want)
	}
}

func TestDoctorWithoutServers(t *testing.T) {
	diagnose(t, "reach error : "+nowhere+": ", "--connect", nowhere)
	diagnose(t, "reach error : ", "--connect", listen(t).Addr().String(), "--timeout", "200ms") // it accepts connections, and says nothing
	diagnose(t, "reach warning : "+nowhere+": ", "--connect", admit(t, func(*ward) {})+","+nowhere)
}

func TestDoctorChecksAConfiguration(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "server.yaml")
	taken := listen(t).Addr().String()
	good := "\ufeffname: s1\r\ndata: " + filepath.Join(dir, "data") + "\r\ncore: s1=127.0.0.1:1,s2=127.0.0.1:2,s3=127.0.0.1:3\r\n" +
		"listen_client: 127.0.0.1:0\r\nlisten_peer: 127.0.0.1:0\r\nlisten_ops: 127.0.0.1:0\r\n"
	for want, text := range map[string]string{
		"config ok : ":                          good,
		"quorum ok : the realm has 3":           good,
		"config error : " + file:                good + "log_level: raft=loud\r\n",
		"config error s1: listen_ops":           strings.Replace(good, "ops: 127.0.0.1:0", "ops: "+taken, 1),
		"config warning s1: core lists s1":      strings.Replace(good, "s3=127.0.0.1", "s3=192.0.2.1", 1),
		"quorum note : the realm has 1 core":    strings.Replace(good, ",s2=127.0.0.1:2,s3=127.0.0.1:3", "", 1),
		"config error s1: backup_to: s3://pail": good + "backup_to: s3://pail\r\n",
		"config warning s1: backup_to: stat":    good + "backup_to: " + dir + "/no/backups\r\n",
		"config warning s1: backup_to: ":        good + "backup_to: /proc/self\r\n",
		"production note s1: backup_to is on":   good + "backup_to: " + dir + "/backups\r\n",
		"config ok : " + file:                   good + "backup_to: " + dir + "/backups\r\n",
		"fsync error s1: cannot write to":       strings.Replace(good, "data\r", "no/data\r", 1),
		"certificates error s1: tls: ":          good + "tls_cert: " + file + "\r\ntls_key: " + file + "\r\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		diagnose(t, want, "--config", file)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("doctor has left files: %v, %v", left, err)
	}
}
