//go:build integration && prometheus

package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

var programs = flag.String("programs", "/usr/bin", "directory with prometheus and promtool")

// prometheus is a real Prometheus that scrapes servers twice a second.
type prometheus struct {
	t       *testing.T
	address string
	began   time.Time
	fired   map[string]bool
}

// hastened returns the deployed alerts without their waits, and with ranges of seconds. It also
// replaces the thresholds that a short test cannot reach. alerts_test.yaml checks the real ones.
func hastened(t *testing.T, thresholds map[string]string) string {
	file, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`(?m)^ +for: .*\n`).ReplaceAllString(string(file), "")
	text = regexp.MustCompile(`\[(1|5|10)m\]`).ReplaceAllString(text, "[10s]")
	text = strings.ReplaceAll(text, "offset 10m", "offset 10s")
	for old, now := range thresholds {
		if strings.Count(text, old) != 1 {
			t.Fatalf("the alerts must have %q once", old)
		}
		text = strings.Replace(text, old, now, 1)
	}
	return text
}

// startPrometheus starts it with a job for each realm.
func startPrometheus(t *testing.T, rules string, jobs map[string][]*harness.Node) *prometheus {
	dir := t.TempDir()
	config := "global: {scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}\nrule_files: [alerts.yaml]\nscrape_configs:\n"
	for job, nodes := range jobs {
		config += fmt.Sprintf("  - job_name: %s\n    static_configs:\n", job)
		for _, n := range nodes {
			config += fmt.Sprintf("      - targets: [%q]\n", n.Ops)
		}
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600), os.WriteFile(filepath.Join(dir, "alerts.yaml"), []byte(rules), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	p := &prometheus{t: t, address: harness.FreeAddresses(t, 1)[0], began: time.Now(), fired: map[string]bool{}}
	cmd := exec.Command(filepath.Join(*programs, "prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+p.address)
	cmd.Dir, cmd.Stderr = dir, log
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; give the directory of prometheus with -programs", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the signal
		_ = log.Close()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("log of Prometheus:\n%s", text)
		}
	})
	return p
}

type series struct {
	Metric map[string]string
}

func (p *prometheus) ask(ctx context.Context, path string, values url.Values) ([]series, error) {
	body, err := get(ctx, "http://"+p.address+"/api/v1/"+path+"?"+values.Encode())
	if err != nil {
		return nil, err
	}
	var answer struct{ Data struct{ Result []series } }
	err = json.Unmarshal(body, &answer)
	return answer.Data.Result, err
}

// now evaluates an expression at present.
func (p *prometheus) now(ctx context.Context, expression string) ([]series, error) {
	return p.ask(ctx, "query", url.Values{"query": {expression}})
}

// ever evaluates an expression over the whole test.
func (p *prometheus) ever(ctx context.Context, expression string) ([]series, error) {
	return p.ask(ctx, "query_range", url.Values{
		"query": {expression}, "start": {fmt.Sprint(p.began.Unix())}, "end": {fmt.Sprint(time.Now().Unix() + 1)}, "step": {"0.5"},
	})
}

// until repeats cause until an expression has a result.
func (p *prometheus) until(expression string, cause func()) {
	p.t.Helper()
	harness.Await(p.t, patience, expression, func(ctx context.Context) error {
		if cause != nil {
			cause()
		}
		found, err := p.now(ctx, expression)
		if err == nil && len(found) == 0 {
			firing, _ := p.now(ctx, "ALERTS") // only for the message
			err = fmt.Errorf("no result; the alerts are %v", firing)
		}
		return err
	})
	p.t.Logf("%5.1f s: %s", time.Since(p.began).Seconds(), expression)
}

// fires repeats cause until an alert fires with these labels.
func (p *prometheus) fires(alert, labels string, cause func()) {
	p.t.Helper()
	p.until(fmt.Sprintf(`ALERTS{alertstate="firing", alertname=%q, %s}`, alert, labels), cause)
	p.fired[alert] = true
}

// ends waits until an alert does not fire.
func (p *prometheus) ends(alert string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`absent(ALERTS{alertname=%q})`, alert), nil)
}

func TestThresholds(t *testing.T) {
	for _, args := range [][]string{{"check", "config", "prometheus.yml"}, {"test", "rules", "alerts_test.yaml"}} {
		cmd := exec.Command(filepath.Join(*programs, "promtool"), args...)
		cmd.Dir = filepath.Dir(alertsFile)
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, output)
		}
	}
}
