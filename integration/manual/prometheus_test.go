//go:build unix && prometheus

package manual

import (
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestPrometheus runs the blocks of docs/operate/monitoring.md with the program prometheus in PATH.
func TestPrometheus(t *testing.T) {
	pages := readPages(t)
	p := pages[slices.IndexFunc(pages, func(p page) bool { return p.name == "docs/operate/monitoring.md" })]
	p.blocks = slices.DeleteFunc(p.blocks, func(b block) bool {
		i := claimOf(p, b)
		return i < 0 || !strings.HasSuffix(claims[i].test, " TestPrometheus")
	})
	if len(p.blocks) != 2 {
		t.Fatalf("%s has %d blocks for Prometheus; this test knows a command and a configuration", p.name, len(p.blocks))
	}
	command, bin := strings.TrimSpace(p.blocks[0].text), install(t)
	const file = "deploy/prometheus/prometheus.yml"

	t.Run("open", func(t *testing.T) {
		r := newReader(t, p, bin, nil)
		if err := os.CopyFS(r.path("deploy"), os.DirFS(checkout+"/deploy")); err != nil {
			t.Fatal(err)
		}
		r.run("perdure server")
		r.places = []string{"scrape_interval: 15s", "scrape_interval: 1s"}
		for i, port := range []string{"7402", "7412", "7422"} {
			r.places = append(r.places, "127.0.0.1:"+port, r.address(r.core[i], forOperators))
		}
		r.write(file, r.redirect(r.run("cat "+file)))
		r.scrape(command, "count(perdure_server_ready) == 3 and count(up == 1) == 3")
		r.awaitAnswer("rules", "PerdureMessagesWait")
	})
	t.Run("secured", func(t *testing.T) {
		r := newReader(t, p, bin, nil)
		r.startSecured("prometheus")
		r.run("cp tls/ca.crt perdure-ca.crt && cp prometheus.txt perdure.password")
		r.places = []string{"/etc/prometheus", r.dir, `"10.0.0.1:7402", "10.0.0.2:7402", "10.0.0.3:7402"`, `"` + r.address("s1", forOperators) + `"`}
		config := r.redirect(p.blocks[1].text)
		if strings.Contains(config, "10.0.0.") {
			t.Fatalf("the test does not know the targets of\n%s", config)
		}
		r.write(file, "global: {scrape_interval: 1s}\n"+config)
		r.scrape(command, `perdure_server_ready{job="perdure"}`)
	})
}

// scrape starts Prometheus on a free port, and waits until an expression has a result.
func (r *reader) scrape(command, expression string) {
	r.start(command+" --web.listen-address "+r.address("prometheus", forClients), "Server is ready", nil).await()
	r.awaitAnswer("query?query="+url.QueryEscape(expression), `"value"`)
}

// awaitAnswer asks the API of Prometheus until its answer has a text.
func (r *reader) awaitAnswer(path, text string) {
	web := http.Client{Timeout: patience}
	r.until(path+" answers with "+text, func() bool {
		answer, err := web.Get("http://" + r.address("prometheus", forClients) + "/api/v1/" + path)
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		return err == nil && strings.Contains(string(body), text)
	})
}
