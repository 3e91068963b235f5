//go:build deploy && linux

package deploycheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

const (
	chartPage    = "docs/operate/kubernetes.md"
	withPassword = "--set=setup.password=" + firstPassword
)

// packedChart returns the chart of the release. It has only files that Git tracks.
func packedChart(t *testing.T) string {
	t.Helper()
	needPrograms(t, "helm")
	return released(t, "helm-perdure-*.tgz")
}

func helmTemplate(t *testing.T, name string, flags ...string) *exec.Cmd {
	t.Helper()
	return exec.Command("helm", append([]string{"template", name, packedChart(t), "-n", namespace}, flags...)...)
}

// manualValues returns the flag for the manual's example of values.
func manualValues(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "values.yaml")
	write(t, path, firstBlock(t, chartPage, "yaml"), 0o644)
	return "--values=" + path
}

func TestChartIsPacked(t *testing.T) {
	t.Parallel()
	run(t, "helm", "lint", "--strict", packedChart(t), manualValues(t))
	objects := objectsOf(t, output(t, helmTemplate(t, "perdure", manualValues(t))))
	_, tag, _ := strings.Cut(objects["StatefulSet"][0].Spec.Template.Spec.Containers[0].Image, ":")
	released(t, "perdure-"+tag+"-linux-"+runtime.GOARCH+".oci.tar")
	alerts := decodeAll[struct{ Groups any }](t, read(t, root, "deploy/prometheus/alerts.yaml"))[0]
	if !reflect.DeepEqual(objects["PrometheusRule"][0].Spec.Groups, alerts.Groups) {
		t.Error("the PrometheusRule differs from deploy/prometheus/alerts.yaml")
	}
}

func TestChartRefusesWrongValues(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"servers=2":                  "servers",
		"replicas=3":                 "replicas",
		"tls.form=none":              "form",
		"memory=2GB":                 "memory",
		"memory=512m":                "memory",
		"backups.to=/backups":        "backups",
		"backups.every=1d":           "every",
		"plainLogins={all}":          "plainLogins",
		"image.repository=perdure:1": "repository",
		"resources.limit.cpu=1":      "limit",
		"fullnameOverride=my.broker": "cannot name the pods",
		"setup.password=":            "has no password",
		"setup.password=short":       "at least 8",
		"setup.passwordSecret=admin": "both password and passwordSecret",
		"setup.realm=realm.yaml":     "--set-file",
		"setup.enabled=false":        "would ignore",
		"tls.from=none":              "cert-manager",
		"tls.hosts={mq.example.com}": "only with tls.from=cert-manager",
		"backups.secret=bucket":      "backups are off",
		"monitoring.scrape=true":     "loginSecret",

		"tls.from=cert-manager,tls.secret=mine":            "only with tls.from=secret",
		"backups.to=s3://bucket,backups.claim=shared":      "both to and claim",
		"setup.definitionsSecret=rabbit,listen.amqp=false": "needs listen.amqp",
		`podLabels.app\.kubernetes\.io/name=other`:         "selects the pods",
		`commonLabels.app\.kubernetes\.io/name=other`:      "remove it from commonLabels",
	} {
		failsWith(t, helmTemplate(t, "perdure", withPassword, "--set", values), want)
	}
}

// TestChartUnderLoad runs the manual's values, but with a Secret for TLS, and a claim in place of the bucket.
func TestChartUnderLoad(t *testing.T) {
	t.Parallel()
	needPika(t)
	k := newKubelet(t, 21)
	manifest := output(t, helmTemplate(t, "mq", manualValues(t), "--set", "tls.from=secret,memory=1Gi,setup.definitionsSecret=rabbit",
		"--set", "backups.to=,backups.secret=,backups.claim=shared,backups.every=5s"))
	k.runCertificatesScript("mq-perdure-tls", "3", "mq-perdure", "mq.example.com")
	contains(t, run(t, k.image.program(), "tls", "show", filepath.Join(k.dir, "tls/secret/mq-perdure-2.server.crt"), "-o", "json"), "mq.example.com")
	k.secrets["perdure-admin"] = map[string][]byte{"password": []byte(firstPassword + "\n")}
	k.secrets["perdure-prometheus"] = map[string][]byte{"username": []byte("prometheus"), "password": []byte("only-for-metrics")}
	k.secrets["rabbit"] = map[string][]byte{"definitions.json": []byte(`{"queues": [{"name": "imported", "vhost": "/", "durable": true}]}`)}
	k.apply(manifest)
	k.trust("mq-perdure-tls")
	for _, pod := range k.pods {
		pod.isConfined(t)
		for _, route := range []string{"7402/metrics", "7402/api/v1/status", "7403/v1/endpoints/orders/messages", "15671/api/queues"} {
			for _, login := range []string{"", "admin:wrong-password@"} {
				if _, err := get("https://" + login + pod.address + ":" + route); err == nil || !strings.Contains(err.Error(), "401 Unauthorized") {
					t.Errorf("%s with the login %q: %v", route, login, err)
				}
			}
		}
	}
	contains(t, k.operator("amqp", "queues"), "imported")
	write(t, filepath.Join(k.dir, "password"), "only-for-metrics", 0o600)
	k.operator("user", "create", "prometheus", "--new-password-file", "password")

	finish := k.startLoad("orders")
	k.apply(manifest)
	// One pod also loses its volume.
	k.between()
	k.pods[0].kill(t)
	delete(k.claims, "data-"+k.pods[0].name)
	k.schedule(k.pods[0])
	k.awaitProbes()
	finish()

	for _, pod := range k.pods {
		if metrics := k.scrape(pod); !regexp.MustCompile(`(?m)^perdure_memory_limit_bytes\S* 1\.?073741824`).MatchString(metrics) {
			t.Errorf("%s does not report the pod's limit of memory:\n%s", pod.name, metrics)
		}
	}

	// All volumes are lost, once a scheduled backup has the last message.
	k.operator("pub", "orders", "in the backup")
	backups := filepath.Join(k.claims["shared"], "mq-perdure")
	awaitNewBackup(t, backups)
	for _, pod := range k.pods {
		pod.kill(t)
		delete(k.claims, "data-"+pod.name)
	}
	k.pods = nil
	clear(k.network.names)
	k.apply(manifest)
	k.operator("restore", backups, "--newest")
	contains(t, k.operator("browse", "orders"), "in the backup")
}

// awaitNewBackup waits for two finished backups in new folders of a series. The first may have begun before it had a folder.
func awaitNewBackup(t *testing.T, series string) {
	old, err := filepath.Glob(series + "/*")
	check(t, err)
	await(t, func() error {
		manifests, err := filepath.Glob(series + "/*/manifest.json")
		manifests = slices.DeleteFunc(manifests, func(name string) bool { return slices.Contains(old, filepath.Dir(name)) })
		if len(manifests) < 2 {
			return errors.Join(err, fmt.Errorf("the new backups are %q", manifests))
		}
		return nil
	})
}

func TestChartWithPlainLogins(t *testing.T) {
	t.Parallel()
	needPika(t)
	k := newKubelet(t, 22)
	k.apply(output(t, helmTemplate(t, "perdure", withPassword, "--set", "servers=1,tls.from=cert-manager,plainLogins={10.77.0.0/16}")))
	k.trust("perdure-server")
	var address string // to which the Service leads a client without TLS
	for _, service := range k.objects["Service"] {
		for _, p := range service.Spec.Ports {
			if p.Port == 5672 {
				address = fmt.Sprint(k.service(), ":", k.container().port(p.TargetPort))
			}
		}
	}
	output(t, k.network.pika("put", "amqp://admin:"+firstPassword+"@"+address, "hello"))
	failsWith(t, k.network.pika("get", "amqp://guest:guest@"+address), "ACCESS_REFUSED")
	contains(t, k.operator("amqp", "queues"), "jobs")
	doctorIsContent(t, k.forwarded("doctor", "-o", "json"))

	// As under kubectl exec, a command in the pod has only the pod's variables, and its login.
	pod := k.pods[0]
	check(t, pod.exec(slices.Concat(k.image.entrypoint, []string{"status", "--check", "--user", "admin", "--password-file", "/run/setup/password"}, patient)...))
}

// doctorIsContent runs perdure doctor -o json. Only the machine of the test, with its load, may need attention.
func doctorIsContent(t *testing.T, doctor *exec.Cmd) {
	t.Helper()
	out, problem := try(doctor)
	var report struct {
		Findings []struct{ Check, Result, Text string }
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Findings) == 0 {
		t.Fatal(errors.Join(problem, err))
	}
	for _, f := range report.Findings {
		if f.Result != "ok" && f.Result != "note" && !slices.Contains([]string{"fsync", "disk", "files", "clock"}, f.Check) &&
			!strings.Contains(f.Text, "slow") {
			t.Errorf("doctor finds %+v", f)
		}
	}
}

// lineCounter counts the lines that a program prints.
type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(text []byte) (int, error) {
	c.Add(int64(bytes.Count(text, []byte("\n"))))
	return len(text), nil
}

// startLoad starts pika and a publisher over gRPC, which gets each number that pika has had confirmed. From then on,
// k.between waits for progress. finish ends both, and checks that no message is lost, and that those of gRPC came once and in order.
func (k *kubelet) startLoad(endpoint string) (finish func()) {
	t := k.t
	k.operator("durable", "create", endpoint, "audit")
	pub := k.application("pub", endpoint)
	numbers, err := pub.StdinPipe()
	check(t, err)
	publisher := start(t, "perdure pub", pub)

	args := []string{"load"}
	for _, pod := range slices.Backward(k.pods) { // so each replacement hits the server that pika uses
		args = append(args, "amqps://admin:"+firstPassword+"@"+k.host(pod))
	}
	var confirmed lineCounter
	pika := k.loggedIn(k.network.pika(args...))
	pika.Stdout, pika.Stderr = io.MultiWriter(numbers, &confirmed), t.Output()
	input, err := pika.StdinPipe()
	check(t, err)
	check(t, pika.Start())
	wait := sync.OnceValue(pika.Wait)
	t.Cleanup(func() {
		_ = pika.Process.Kill() // these fail after finish
		_ = numbers.Close()
		_ = wait()
	})

	k.between = func() {
		goal := confirmed.Load() + 25
		await(t, func() error {
			if n := confirmed.Load(); n < goal {
				return fmt.Errorf("the load stands still after %d messages", n)
			}
			return nil
		})
	}
	k.between()
	return func() {
		k.between()
		check(t, errors.Join(input.Close(), wait(), numbers.Close(), publisher.wait()))
		k.operator("pub", endpoint, fmt.Sprint(confirmed.Load())) // a repeat of the last message would come before this one
		count := int(confirmed.Load()) + 1
		text := output(t, k.application("sub", endpoint, "--durable", "audit", "--ack", "-o", "json",
			"--count", fmt.Sprint(count), "--idle-timeout", patience.String()))
		in := json.NewDecoder(strings.NewReader(text))
		for i := range count {
			var m struct{ Body string }
			if err := in.Decode(&m); err != nil || m.Body != fmt.Sprint(i) {
				t.Fatalf("message %d of %d is %q: %v", i, count, m.Body, err)
			}
		}
		t.Logf("all %d messages of AMQP arrived, and as many of gRPC", confirmed.Load())
	}
}
