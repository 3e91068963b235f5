//go:build unix

package manual

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/internal/tutorial"
	"github.com/perdure/perdure/internal/testtier"
)

// The guides show the output of their commands, and the tests compare it.
func init() {
	for _, q := range firstQueues {
		for _, lang := range []string{q.Lang, "console", "text"} {
			claims = append(claims, claim{page: q.page(), lang: lang, test: q.test + " TestTutorialFirstQueue"})
		}
	}
	claims = append(claims,
		claim{page: "docs/operate/container.md", lang: "console", begins: "$ docker build", use: (*reader).startAsContainer},
		claim{page: "docs/operate/container.md", lang: "console", begins: "$ cd deploy/compose", use: (*reader).followCompose},
		claim{page: "docs/operate/container.md", lang: "console", use: (*reader).followGuide},
		claim{page: "docs/rabbitmq/moving.md", lang: "console", use: (*reader).followGuide},
		claim{page: "docs/operate/on-call.md", lang: "console", use: (*reader).followGuide},
	)
	directions["docs/operate/container.md"] = map[string]direction{
		`export PERDURE_CLIENT_PASSWORD="$PASSWORD"`: {by: func(r *reader, _ string) string {
			r.environ = append(r.environ, "PERDURE_CLIENT_PASSWORD="+containerPassword)
			return ""
		}},
		"docker restart -t 45 perdure": {before: runs(containerServer), instead: "echo perdure", why: noDocker},

		"docker compose up --build --wait":                      {before: newServers("s1", "s2", "s3"), instead: "perdure realm apply ../realm.yaml", why: noDocker},
		"docker compose stop s1":                                {before: func(r *reader) { r.stop(r.servers["s1"]) }, why: noDocker},
		"perdure sub default --durable kitchen --ack --count 1": {prints: "hello"},
		"docker compose down --volumes":                         {why: noDocker},
	}
	directions["docs/operate/on-call.md"] = map[string]direction{
		"perdure status --check":                       {status: 4},
		"perdure doctor":                               {status: 4},
		"perdure events --since 1h --severity warning": {status: 3},
		"perdure dev kill s2": {before: func(r *reader) {
			r.until("the order is a dead letter", func() bool { return strings.Contains(r.run("perdure deadletter ls dead-letters"), "oven") })
		}},
	}
}

// followGuide runs the commands of a block of language console, and compares what they print with the block.
func (r *reader) followGuide(b block) {
	for _, e := range tutorial.Exchanges(b.text) {
		if lacksDirection(r.page, b, e.Command) {
			r.t.Fatalf("%s needs a direction", e.Command)
		}
		r.follow(e.Command)
		if !e.Matches(r.printed) {
			r.t.Errorf("%s printed\n%s\nbut %s shows\n%s", e.Command, r.printed, r.page.name, e.Shown)
		}
	}
}

const (
	containerServer   = "perdure server --setup-user admin"
	containerPassword = "a long secret"
	noDocker          = "there is no container engine; TestContainer and TestCompose of tools/deploycheck stand in for one"
)

// followCompose runs the block with servers that have no users.
func (r *reader) followCompose(b block) {
	if err := os.CopyFS(r.path("deploy"), os.DirFS(checkout+"/deploy")); err != nil {
		r.t.Fatal(err)
	}
	r.environ = slices.DeleteFunc(r.environ, func(kv string) bool { return strings.HasSuffix(kv, "="+containerPassword) })
	r.followCommands(b)
}

// startAsContainer starts a server on loopback in place of the container.
// TestOneLine of tools/deploycheck runs the block's command with the real image.
func (r *reader) startAsContainer(block) {
	r.core = []string{"s1"}
	r.environ = append(r.environ, "PERDURE_SETUP_PASSWORD="+containerPassword)
	r.run(containerServer)
}

// TestTutorialFirstQueue follows docs/start/first-queue-go.md, with the programs pasted into a new module.
func TestTutorialFirstQueue(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	q := tutorial.ReadFirstQueue(t, "go")
	r := newReader(t, page{name: "docs/start/first-queue-go.md"}, install(t), nil)
	if printed := r.run(q.Dev.Command); !q.Dev.Matches(printed) {
		t.Errorf("%s printed\n%s\nbut the page shows\n%s", q.Dev.Command, printed, q.Dev.Shown)
	}
	q.Paste(t, r.path("module"), r.addresses())
	q.Follow(t, func(command string) string {
		return r.run(strings.Replace(command, "go run ", "go -C "+r.module()+" run ", 1))
	})
}
