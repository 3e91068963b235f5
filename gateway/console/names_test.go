package console

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/storename"
)

// patternOf returns a regular expression that lib/vhosts.js declares.
func patternOf(t *testing.T, name string) *regexp.Regexp {
	t.Helper()
	script := fetch(http.MethodGet, "/lib/vhosts.js", nil).Body.String()
	found := regexp.MustCompile(`const ` + name + ` = /(.*)/(s?);`).FindStringSubmatch(script)
	if found == nil {
		t.Fatalf("lib/vhosts.js has no pattern %s", name)
	}
	return regexp.MustCompile("(?" + found[2] + ":" + found[1] + ")")
}

func TestPagesReadNamesAsServersDo(t *testing.T) {
	queue, buffer := patternOf(t, "QUEUE"), patternOf(t, "BUFFER")
	durables := []string{"own", "a#b", "report#eu-1", deadletter.DelayedName}
	for _, random := range []uint64{0, 1<<64 - 1} {
		id := queuename.ID(queuename.GatewayID(random), "z9")
		for _, name := range []string{"orders", "_a", "a#b", "a\nb", "a#" + id, deadletter.Prefix + "a"} {
			durables = append(durables, queuename.Durable(name, id), deadletter.Buffer{ID: id, From: name, To: name}.Name())
		}
	}
	for _, durable := range durables {
		var got string
		if parts := queue.FindStringSubmatch(durable); parts != nil {
			got = parts[2]
			if parts[1] != "" {
				got = "_" + got
			}
		}
		if want, _ := queuename.Split(durable); got != want {
			t.Errorf("lib/vhosts.js finds the queue %q in %q, want %q", got, durable, want)
		}
		if _, want := deadletter.Parse(durable); buffer.MatchString(durable) != want {
			t.Errorf("lib/vhosts.js takes %q for a dead-letter buffer: %v, want %v", durable, !want, want)
		}
	}
}

func TestPagesFindAllInnerStores(t *testing.T) {
	script := fetch(http.MethodGet, "/lib/vhosts.js", nil).Body.String()
	found := regexp.MustCompile(`const INNER_PREFIX = '(.*)';`).FindStringSubmatch(script)
	_, topology, letters := storename.Of("shop")
	if found == nil || !strings.HasPrefix(topology, found[1]) || !strings.HasPrefix(letters, found[1]) {
		t.Errorf("lib/vhosts.js has %q, which must begin %s and %s", found, topology, letters)
	}
}
