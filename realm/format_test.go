package realm

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFormat(t *testing.T) {
	for name, tt := range map[string]struct{ in, want string }{
		"order, indentation, quotes": {
			"endpoints:\n- store: \"flights\"\n  name: 'flights'\nclusters:\n- stores:\n     - name: flights\n  services:\n  - {server: s1, name: m1}\n  name: main\nrealm:   \"demo\"\n",
			"realm: demo\nclusters:\n  - name: main\n    services:\n      - {name: m1, server: s1}\n    stores:\n      - name: flights\nendpoints:\n  - name: flights\n    store: flights\n",
		},
		"comments": {
			`# the shop
# in two lines

# its name
realm: demo # not "prod"


clusters: # one
    # the only one
    - durability: sync   # memory | async
      # three would be better
      name: main
      services: [
        # on the first floor
        {server: s1, name: m1}, # one

        # {server: s2, name: m2}
      ]
    # - name: second
# the end
`,
			`# the shop
# in two lines

# its name
realm: demo # not "prod"

clusters: # one
  # the only one
  # three would be better
  - name: main
    durability: sync # memory | async
    services:
      # on the first floor
      - {name: m1, server: s1} # one

      # {server: s2, name: m2}
  # - name: second
# the end
`,
		},
		"Windows, a mark, and values as they are typed": {
			"\ufeffrealm: demo\r\nclusters:\r\n  - name: main\r\n    client_timeout: 5 s\r\n    services: [{name: m1, server: s1, weight: \"05\", description: 'it''s #1'}]\r\n",
			"realm: demo\nclusters:\n  - name: main\n    client_timeout: 5s\n    services: [{name: m1, server: s1, weight: 5, description: \"it's #1\"}]\n",
		},
		"tabs in values and comments": {
			"# Owner:\tshop\nrealm: shop\nclusters:\n  - name: main\t# Frankfurt\n    tick:\t20 ms\n    services:\n      - name: m1\n        server: s1\n        description: rack\t12 # left\n",
			"# Owner:\tshop\nrealm: shop\nclusters:\n  - name: main # Frankfurt\n    tick: 20ms\n    services:\n      - name: m1\n        server: s1\n        description: \"rack\\x0912\" # left\n",
		},
		"two comments behind one value": {
			"--- # a\nrealm: # b\n  demo # c\n",
			"# a\nrealm: demo # b\n# c\n",
		},
		"short forms": {
			"realm: demo\nclusters:\n- stores:\n  - {byte_limit: 1GiB, endpoint: true, name: a}\n  name: main\n",
			"realm: demo\nclusters:\n  - name: main\n    stores:\n      - {name: a, endpoint: true, byte_limit: 1GiB}\n",
		},
		"JSON": {
			`{"clusters":[{"services":[{"server":"s1","name":"m1","weight":3}],"name":"main","stores":[]}],"realm":"<demo>"}`,
			"{\n  \"realm\": \"<demo>\",\n  \"clusters\": [\n    {\n      \"name\": \"main\",\n      \"services\": [\n        {\n          \"name\": \"m1\",\n          \"server\": \"s1\",\n          \"weight\": 3\n        }\n      ],\n      \"stores\": []\n    }\n  ]\n}\n",
		},
		"brackets around all": {
			"{realm: demo, clusters: [{name: main, services: [{name: m1, server: s1}], stores: [{name: a, durables: [{name: d, type: shared, matcher: '{\"a\":1}'}, {name: e, type: shared}]}]}], endpoints: []}",
			"realm: demo\nclusters:\n  - name: main\n    services: [{name: m1, server: s1}]\n    stores: [{name: a, durables: [{name: d, type: shared, matcher: '{\"a\":1}'}, {name: e, type: shared}]}]\nendpoints: []\n",
		},
	} {
		got, err := Format("x.yaml", []byte(tt.in))
		if err != nil || string(got) != tt.want {
			t.Errorf("%s: %v\n%s\nwant:\n%s", name, err, got, tt.want)
		}
		if again, err := Format("x.yaml", got); err != nil || string(again) != string(got) {
			t.Errorf("%s: formatted again, it is different: %v\n%s", name, err, again)
		}
	}
	var problems *Problems
	if _, err := Format("x.yaml", []byte("realm: [")); !errors.As(err, &problems) {
		t.Errorf("an invalid definition: %v", err)
	}
}

// samples returns the definitions of the repository: of its documentation, tests and programs.
func samples(t *testing.T) map[string][]byte {
	t.Helper()
	found := map[string][]byte{}
	for _, pattern := range []string{"../*.md", "../docs/*/*.md", "../cmd/perdure/testdata/script/*.txtar", "../cmd/perdure/internal/*/*.yaml", "testdata/*.yaml"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, part := range partEnds.Split(string(text), -1) {
				if _, _, err := Read(file, []byte(part)); err == nil {
					found[file+": "+part] = []byte(part)
				}
			}
		}
	}
	if len(found) < 25 {
		t.Fatalf("found %d definitions; the patterns are wrong", len(found))
	}
	return found
}

func TestFormatSamples(t *testing.T) {
	for name, text := range samples(t) {
		got, err := Format("", text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if again, err := Format("", got); err != nil || string(again) != string(got) {
			t.Errorf("%s: formatted again, it is different: %v\n%s\nfirst:\n%s", name, err, again, got)
		}
		if strings.Contains(string(got), "\n\n\n") {
			t.Errorf("%s: several empty lines\n%s", name, got)
		}
	}
}

// Format accepts every valid definition, and its result is stable.
func FuzzFormat(f *testing.F) {
	f.Add([]byte("realm: demo # a\n\n# b\nclusters:\n  - name: m\n    # c\n    services: [{name: m1, server: s1}]\n"))
	f.Add([]byte(`{"realm": "demo"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, _, err := Read("", text); err != nil {
			return
		}
		got, err := Format("", text)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if again, err := Format("", got); err != nil || string(again) != string(got) {
			t.Errorf("formatted again, it is different: %v\n%q\nfirst:\n%q\nof %q", err, again, got, text)
		}
	})
}
