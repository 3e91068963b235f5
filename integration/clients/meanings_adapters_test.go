//go:build clients && linux

package clients

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// adapter spells the questions of TestMeanings for one interface.
type adapter struct {
	name  string
	ask   func(*testing.T, question) response
	lacks []string // calls
}

// response is what an interface has said.
type response struct {
	Reason, Message string // of a refusal

	bodies []string // of a browse
	begins string   // the id at which a browse says that it begins
}

func (r response) browsed() string {
	if r.begins != "" {
		return strings.Join(r.bodies, " ") + " (begins at " + r.begins + ")"
	}
	return strings.Join(r.bodies, " ")
}

func adaptersOf(t *testing.T, f *harness.Fleet) []adapter {
	environ := append(os.Environ(), "TZ="+usersZone, "XDG_CONFIG_HOME="+t.TempDir(), "PERDURE_CONTEXT=")
	n := f.Nodes[0]
	all := []adapter{
		{name: "Go", ask: goAdapter{f.Client()}.ask},
		{name: "commands", ask: commandAdapter{harness.Program(t), f.Connect(), environ}.ask},
		{name: "HTTP", ask: httpAdapter{n.URL() + "/v1/endpoints/", "http://" + n.Ops + "/api/v1/stores/"}.ask},
	}
	for _, l := range languages {
		cmd := l.command("meanings", n.URL())
		cmd.Env = environ
		all = append(all, adapter{l.name, startPackage(t, cmd), []string{askRewind, askBrowse}})
	}
	return all
}

// Go

type goAdapter struct{ c *client.Client }

func (a goAdapter) ask(t *testing.T, q question) (r response) {
	var err error
	switch q.Call {
	case askCreate:
		options := []client.SubscribeOption{client.Match(q.Matcher)}
		for _, from := range a.start(t, q) {
			options = append(options, from)
		}
		_, err = a.c.Admin().EnsureDurable(t.Context(), q.Store, q.Name, options...)
	case askRewind:
		_, err = a.c.Admin().RewindDurable(t.Context(), q.Store, q.Name, a.start(t, q)[0])
	case askBrowse:
		r, err = a.browse(t, q)
	case askPut:
		err = a.put(t, q)
	case askPublish:
		_, err = a.c.Tx().Publish(q.Store, &message.Message{Body: []byte(q.Name), DeliverAt: a.time(t, q)}).Commit(t.Context())
	}
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return response{Reason: refusal.Reason, Message: err.Error()}
	}
	must(t, err)
	return r
}

func (goAdapter) time(t *testing.T, q question) time.Time {
	at, err := time.Parse(time.RFC3339Nano, q.Time)
	must(t, err)
	return at
}

func (a goAdapter) start(t *testing.T, q question) []client.StartOption {
	switch {
	case q.Earliest:
		return []client.StartOption{client.FromEarliest()}
	case q.Time != "":
		return []client.StartOption{client.FromTime(a.time(t, q))}
	case q.ID != "":
		id, err := message.ParseID(q.ID)
		must(t, err)
		return []client.StartOption{client.FromID(id)}
	}
	return nil
}

func (a goAdapter) browse(t *testing.T, q question) (r response, _ error) {
	options := []client.BrowseOption{client.OnDropped(func(first message.ID) { r.begins = first.String() })}
	if q.Matcher != "" {
		options = append(options, client.Matching(q.Matcher))
	}
	for _, from := range a.start(t, q) {
		options = append(options, from)
	}
	for s, err := range a.c.Browse(t.Context(), q.Store, options...) {
		if err != nil {
			return r, err
		}
		r.bodies = append(r.bodies, string(s.Body()))
	}
	return r, nil
}

func (a goAdapter) put(t *testing.T, q question) (err error) {
	seats, value := seatsOf(t, a.c), []byte("new")
	switch q.Condition {
	case noCondition:
		_, err = seats.Put(t.Context(), q.Name, value)
	case noVersion:
		_, err = seats.PutIf(t.Context(), q.Name, value, 0)
	default:
		var v client.Version
		must(t, v.UnmarshalText([]byte(q.Version)))
		_, err = seats.PutIfVersion(t.Context(), q.Name, value, v)
	}
	return err
}

// The commands

type commandAdapter struct {
	program, connect string
	environ          []string
}

var beginsNote = regexp.MustCompile(`retains the messages from (\d+) on`)

func (a commandAdapter) ask(t *testing.T, q question) (r response) {
	cmd := exec.CommandContext(t.Context(), a.program, append(a.arguments(q), "--connect", a.connect, "--timeout", patience.String(), "-o", "json")...)
	var out, notes bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = a.environ, &out, &notes
	err := cmd.Run()
	for lines := json.NewDecoder(&notes); lines.More(); {
		var line struct {
			Note  string
			Error *response
		}
		must(t, lines.Decode(&line))
		if line.Error != nil && err != nil {
			return *line.Error
		}
		if found := beginsNote.FindStringSubmatch(line.Note); found != nil {
			r.begins = found[1]
		}
	}
	must(t, err)
	for lines := json.NewDecoder(&out); lines.More(); {
		var line struct{ Body string }
		must(t, lines.Decode(&line))
		r.bodies = append(r.bodies, line.Body)
	}
	return r
}

func (commandAdapter) arguments(q question) []string {
	var flags []string
	for flag, value := range map[string]string{"--match": q.Matcher, "--from-id": q.ID, "--from-time": q.Time, "--if-version": q.Version} {
		if value != "" {
			flags = append(flags, flag, value)
		}
	}
	if q.Earliest && q.Call != askBrowse { // a browse begins there by itself
		flags = append(flags, "--earliest")
	}
	if q.Condition == noVersion {
		flags = append(flags, "--if-revision", "0")
	}
	return map[string][]string{
		askCreate:  append([]string{"sub", q.Store, "--durable", q.Name, "--idle-timeout", "1ms"}, flags...), // it acknowledges nothing
		askRewind:  append([]string{"durable", "rewind", q.Store, q.Name}, flags...),
		askBrowse:  append([]string{"browse", q.Store}, flags...),
		askPut:     append([]string{"map", "put", q.Store, "seats", q.Name, "new"}, flags...),
		askPublish: {"pub", q.Store, q.Name, "--at", q.Time},
	}[q.Call]
}

// HTTP

// httpAdapter has the URLs of the data API's endpoints and of the admin API's stores.
type httpAdapter struct{ endpoints, stores string }

func (a httpAdapter) ask(t *testing.T, q question) response {
	request := a.request(t, q)
	switch {
	case q.Condition == noVersion:
		request.Header.Set("If-None-Match", "*")
	case q.Version != "":
		request.Header.Set("If-Match", `"`+q.Version+`"`)
	}
	answer, err := http.DefaultClient.Do(request)
	must(t, err)
	defer answer.Body.Close()
	var content struct {
		Error        response
		Messages     []struct{ Body string }
		RetainedFrom string `json:"retained_from"`
	}
	must(t, json.NewDecoder(answer.Body).Decode(&content))
	r := content.Error
	r.begins = content.RetainedFrom
	for _, m := range content.Messages {
		r.bodies = append(r.bodies, m.Body)
	}
	return r
}

func (a httpAdapter) request(t *testing.T, q question) *http.Request {
	to := func(method, address string, body map[string]any) *http.Request {
		var text []byte
		if body != nil {
			var err error
			text, err = json.Marshal(body)
			must(t, err)
		}
		r, err := http.NewRequestWithContext(t.Context(), method, address, bytes.NewReader(text))
		must(t, err)
		r.Header.Set("Content-Type", "application/json")
		return r
	}
	query, members := url.Values{}, map[string]any{}
	for name, value := range map[string]string{"matcher": q.Matcher, "from_id": q.ID, "from_time": q.Time} {
		if value != "" {
			query.Set(name, value)
			members[name] = value
		}
	}
	switch endpoint := a.endpoints + q.Store; q.Call {
	case askCreate:
		from := cmp.Or(q.ID, q.Time, "new")
		if q.Earliest {
			from = "earliest"
		}
		body := map[string]any{"from": from}
		if q.Matcher != "" {
			body["matcher"] = json.RawMessage(q.Matcher)
		}
		return to(http.MethodPut, endpoint+"/durables/"+q.Name, body)
	case askRewind:
		if q.Earliest {
			members["earliest"] = true
		}
		return to(http.MethodPost, a.stores+q.Store+"/durables/"+q.Name+"/rewind", members)
	case askBrowse:
		return to(http.MethodGet, endpoint+"/messages?"+query.Encode(), nil)
	case askPut:
		return to(http.MethodPut, endpoint+"/maps/seats/keys/"+q.Name, map[string]any{"body": "new"})
	default:
		return to(http.MethodPost, endpoint+"/messages", map[string]any{"messages": []any{map[string]any{"body": q.Name, "deliver_at": q.Time}}})
	}
}

// The packages

// startPackage starts the adapter of a package, which is in its folder test.
func startPackage(t *testing.T, cmd *exec.Cmd) func(*testing.T, question) response {
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	start(t, cmd)
	questions, responses := json.NewEncoder(in), json.NewDecoder(out)
	return func(t *testing.T, q question) (r response) {
		must(t, questions.Encode(q))
		must(t, responses.Decode(&r))
		return r
	}
}
