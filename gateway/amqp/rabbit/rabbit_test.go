package rabbit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// export returns a file of testdata. One RabbitMQ 4.2.5 has exported all of them.
func export(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func read(t *testing.T, data []byte, vhost string) *Broker {
	t.Helper()
	b, err := Read(data, vhost)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// policies returns what the policies set, by the names of the queues and exchanges that get something.
func policies(h *Host) map[string]string {
	all := map[string]string{}
	for _, d := range h.Definitions {
		if len(d.Policy) > 0 {
			all[d.Name] = strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(d.Policy), "map["), "]")
		}
	}
	return all
}

// objects counts the queues, exchanges and bindings.
func objects(h *Host) (n int) {
	for _, d := range h.Definitions {
		if !d.Governs() {
			n++
		}
	}
	return n
}

func omitted(list []Omission) (names []string) {
	for _, o := range list {
		names = append(names, o.Kind+" "+o.Name)
	}
	slices.Sort(names)
	return names
}

// The broker has reported these effective policies. Values that an argument overrides are left out, and so are the stream and the federated queue.
func TestExportsGiveTheEffectivePoliciesOfRabbitMQ(t *testing.T) {
	want := map[string]string{
		"orders":         "alternate-exchange:unrouted",
		"orders.kitchen": "x-dead-letter-exchange:dead x-expires:86400000 x-max-length:80 x-message-ttl:60000",
		"orders.audit":   "x-dead-letter-exchange:dead x-message-ttl:60000",
		"orders.short":   "x-expires:86400000 x-max-length:80",
		"orders.dead":    "x-expires:86400000 x-max-length:80",
		"jobs":           "x-delivery-limit:3",
		"jobs.classic":   "x-max-length-bytes:1000000",
		"shard-1":        "x-max-length-bytes:1000000",
		"strict":         "x-max-length-bytes:1000000",
		"Küche & Co":     "x-max-length-bytes:1000000",
	}
	for name, exchanges := range map[string]int{"rabbitmqctl": 4, "management": 5, "management-vhost": 5} {
		h := read(t, export(t, name), "").Hosts[0]
		if warns := strings.Contains(fmt.Sprint(h.Warnings), "does not define it"); warns != (name == "rabbitmqctl") { // it omits an internal exchange
			t.Errorf("%s: the warnings are %q", name, h.Warnings)
		}
		if got := policies(h); h.Name != "/" || objects(h) != exchanges+11+9 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: virtual host %s has %d definitions, and the policies\n%q, want\n%q", name, h.Name, len(h.Definitions), got, want)
		}
	}
}

func TestNamesWhatItLeavesOut(t *testing.T) {
	b := read(t, export(t, "rabbitmqctl"), "")
	got := [][]string{omitted(b.LeftOut)}
	for _, h := range b.Hosts {
		got = append(got, omitted(h.LeftOut))
	}
	want := [][]string{
		{"user guest", "user shop"},
		{"permission guest", "permission shop", "policy federate", "shovel move", "topic permission shop on amq.topic"},
		{"limit limits", "permission guest"},
		{"federation upstream west", "permission guest"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChoosesAndRenamesVirtualHosts(t *testing.T) {
	if b := read(t, export(t, "management"), "billing"); len(b.Hosts) != 1 || policies(b.Hosts[0])["invoices"] != "x-queue-type:quorum" {
		t.Errorf("billing of a broker: %+v", b.Hosts)
	}
	if b := read(t, export(t, "management-vhost"), "shop"); len(b.Hosts) != 1 || b.Hosts[0].Name != "shop" || objects(b.Hosts[0]) != 25 {
		t.Errorf("/ as shop: %+v", b.Hosts)
	}
	if _, err := Read(export(t, "management"), "biling"); err == nil || !strings.Contains(err.Error(), `it has ["/" "billing" "legacy"]`) {
		t.Errorf("a missing virtual host: %v", err)
	}
}

func TestRulesOfPolicies(t *testing.T) {
	for _, c := range []struct{ name, args, own, operator, want string }{
		{"the lower limit", `"x-max-length":5,"x-expires":9`, `"max-length":7,"expires":3`, ``, "x-expires:3"},
		{"no limit is the highest", `"x-queue-type":"quorum","x-delivery-limit":-1`, `"delivery-limit":-1`, `"delivery-limit":9`, "x-delivery-limit:9"},
		{"classic keeps its overflow", `"x-overflow":"drop-head"`, `"overflow":"reject-publish"`, ``, ""},
		{"quorum does not", `"x-queue-type":"quorum","x-overflow":"drop-head"`, `"overflow":"reject-publish"`, ``, "x-overflow:reject-publish"},
		{"the operator's overflow", ``, `"overflow":"drop-head"`, `"overflow":"reject-publish"`, "x-overflow:reject-publish"},
		{"a key needs an exchange", ``, `"dead-letter-routing-key":"k"`, ``, ""},
		{"that may be an argument", `"x-dead-letter-exchange":""`, `"dead-letter-routing-key":"k"`, ``, "x-dead-letter-routing-key:k"},
		{"mirrors need nothing", ``, `"ha-mode":"all","message-ttl":1`, ``, "x-message-ttl:1"},
		{"and are not for quorum queues", `"x-queue-type":"quorum"`, `"ha-mode":"all","message-ttl":1`, ``, ""},
		{"a limit without its overflow would drop messages", ``, `"overflow":"reject-publish-dlx","max-length":1`, ``, ""},
	} {
		text := fmt.Sprintf(`{"queues":[{"name":"q","arguments":{%s}}],"policies":[{"name":"p","pattern":"","definition":{%s}}],
			"parameters":[{"name":"o","component":"operator_policy","value":{"pattern":"q","definition":{%s}}}]}`, c.args, c.own, c.operator)
		if got := policies(read(t, []byte(text), "/").Hosts[0])["q"]; got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWarnsOfPoliciesThatItCannotFollow(t *testing.T) {
	h := read(t, []byte(`{"queues":[{"name":"q"}],"bindings":[{"source":"amq.topic","destination":"q","destination_type":"queue"}],"policies":[
		{"name":"b","pattern":"q$","definition":{"expires":2}},{"name":"a","pattern":".*","definition":{"expires":1,"alternate-exchange":"x"}}]}`), "/").Hosts[0]
	if policies(h)["q"] != "x-expires:1" || !strings.Contains(fmt.Sprint(h.Warnings), `"a" and "b" have one priority`) {
		t.Errorf("two policies of one priority: %q, %q", policies(h), h.Warnings)
	}
	if got := omitted(h.LeftOut); len(got) > 0 || !h.Definitions[1].Governs() {
		t.Errorf("left out: %q", got)
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	data := export(t, "rabbitmqctl")
	var indented bytes.Buffer
	if err := json.Indent(&indented, data, "", "\t"); err != nil {
		t.Fatal(err)
	}
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(string(data))) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	want := read(t, data, "").Hosts[0].Definitions
	for name, text := range map[string]string{
		"Windows": "\ufeff" + strings.ReplaceAll(indented.String(), "\n", "\r\n") + "\r\n", "PowerShell": string(wide),
		"empty tables as lists": strings.ReplaceAll(string(data), `"arguments":{}`, `"arguments":[]`),
	} {
		if got := read(t, []byte(text), "").Hosts[0].Definitions; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	const vhost = `{"original_vhost_name":"/",`
	for text, want := range map[string]string{
		" \n":                                    "the file is empty",
		"<html>":                                 "does not begin with {",
		`{"error":"not_authorized"}`:             "none of the keys",
		`{"queues":[{"name":"q"`:                 "ends in the middle",
		"{\"queues\":[\n {\"name\":\"ü\",}]}":    "line 2, column 14: the JSON is malformed",
		"{\"queues\":[{\"name\":\"K\xfcche\"}]}": "line 1 is not UTF-8",
		`{"queues":[]}{"queues":[]}`:             "line 1, column 14: more text follows",
		"{\"a\":{},\"vhosts\":[\n {}]}":          "line 2, column 2: entry 1 of vhosts has no name",
		`{"vhosts":[{"name":"/"}, null]}`:        "line 1, column 26: entry 2 of vhosts has no name",
		`{"queues":[{"name":"q"}]}`:              "name that with --vhost",

		vhost + `"queues":[{"name":"q","durable":"true"}]}`:                                 "durable must be true or false",
		vhost + `"queues":[{"name":"q","arguments":"x"}]}`:                                  `queue "q": its arguments must be an object`,
		vhost + `"queues":[{"name":"q"},null]}`:                                             "entry 2 of queues has no name",
		vhost + `"bindings":[{"source":"x","destination":"q"}]}`:                            "entry 1 of bindings needs",
		vhost + `"policies":[{"name":"p","pattern":"a(?!b)"}]}`:                             `policy "p" of virtual host "/": its pattern cannot be read`,
		vhost + `"policies":[{"name":"p"}]}`:                                                "it has no pattern",
		vhost + `"policies":[{"name":"p","pattern":"","apply-to":"queue"}]}`:                `apply-to is "queue"`,
		vhost + `"policies":[{"name":"p","pattern":"","definition":{"message-ttl":"10"}}]}`: "message-ttl must be a whole number",
	} {
		if _, err := Read([]byte(text), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(export(f, "management"))
	f.Add(export(f, "management-vhost"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if b, err := Read(data, ""); (b == nil) == (err == nil) {
			t.Errorf("got %v and %v", b, err)
		}
	})
}
