//go:build unix

package manual

import (
	"flag"
	"os"
	"strings"
	"testing"
	"text/template"

	"github.com/perdure/perdure/internal/docpage"
)

var update = flag.Bool("update", false, "write the generated parts of the manual")

// firstQueue has what differs between the pages "Your first queue". They come from one template.
type firstQueue struct {
	Name, Folder, Lang  string
	Worker, Order       string // the files of the programs
	RunWorker, RunOrder string
	Confirm             string // the call that waits for the confirmation
	Manual              string // a link to the page of the client
	AMQP                bool

	test string // the file of the test that follows the page
}

var firstQueues = []firstQueue{
	{
		Name: "Go", Folder: "go", Lang: "go", Worker: "worker/main.go", Order: "order/main.go",
		RunWorker: "go run ./worker", RunOrder: "go run ./order", Confirm: "Publish",
		Manual: "[The Go client](../develop/go.md)", test: "integration/manual/guides_test.go",
	},
	{
		Name: "Python", Folder: "python", Lang: "python", Worker: "worker.py", Order: "order.py",
		RunWorker: "python worker.py", RunOrder: "python order.py", Confirm: "publish",
		Manual: "[The package's page](../../clients/python/README.md)", test: "integration/clients/firstqueue_test.go",
	},
	{
		Name: "TypeScript", Folder: "typescript", Lang: "ts", Worker: "worker.ts", Order: "order.ts",
		RunWorker: "node worker.js", RunOrder: "node order.js", Confirm: "publish",
		Manual: "[The package's page](../../clients/typescript/README.md)", test: "integration/clients/firstqueue_test.go",
	},
	{
		Name: "Java", Folder: "java", Lang: "java", Worker: "Worker.java", Order: "Order.java", AMQP: true,
		RunWorker: `java -cp "$JARS" Worker.java`, RunOrder: `java -cp "$JARS" Order.java`, Confirm: "waitForConfirmsOrDie",
		Manual: "[The page on AMQP](../rabbitmq/behaviour.md)", test: "integration/amqp/firstqueue_test.go",
	},
}

func (q firstQueue) page() string { return "docs/start/first-queue-" + q.Folder + ".md" }

// Path returns the path of a program in the repository, for the template.
func (q firstQueue) Path(file string) string { return "examples/tutorial/" + q.Folder + "/" + file }

// Source returns the text of a program, for the template.
func (q firstQueue) Source(file string) (string, error) {
	text, err := os.ReadFile(checkout + "/" + q.Path(file))
	return string(text), err
}

func TestManualIsCurrent(t *testing.T) {
	common := template.Must(template.ParseFiles("testdata/first-queue.md.tmpl"))
	for _, q := range firstQueues {
		var page strings.Builder
		if err := common.Execute(&page, q); err != nil {
			t.Fatal(err)
		}
		if err := docpage.CheckPage(checkout+"/"+q.page(), page.String(), *update); err != nil {
			t.Error(err)
		}
	}
}
