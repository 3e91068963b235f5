//go:build deploy && linux

package deploycheck

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// at returns the JSON of a part of an object. The path has keys and indexes, with spaces between.
func at(t *testing.T, value any, path string) string {
	t.Helper()
	for step := range strings.FieldsSeq(path) {
		if list, ok := value.([]any); ok {
			i, err := strconv.Atoi(step)
			check(t, err)
			value = list[i]
		} else {
			table, _ := value.(map[string]any) // a missing part gives null
			value = table[step]
		}
	}
	text, err := json.Marshal(value)
	check(t, err)
	return strings.ReplaceAll(string(text), `"`, "")
}

func TestChartPassesValuesOn(t *testing.T) {
	t.Parallel()
	const (
		name     = "the-longest-name-that-a-stateful-set-can-have-is-52c"
		selector = "{app.kubernetes.io/name:" + name + "}"
		labels   = "{app.kubernetes.io/instance:mq,app.kubernetes.io/name:" + name + ",app.kubernetes.io/version:1.0,example.com/cost-centre:42,team:%s}"
		pod      = "StatefulSet spec template spec "
		required = " requiredDuringSchedulingIgnoredDuringExecution "
	)
	values := "--values=" + filepath.Join(root, "tools/deploycheck/testdata/values.yaml")
	last := map[string]any{} // of each kind
	for _, o := range decodeAll[map[string]any](t, output(t, helmTemplate(t, "mq", values, "--set", "image.tag=1.0@sha256:0123,monitoring.alerts=true"))) {
		last[at(t, o, "kind")] = o
		if got, want := at(t, o, "metadata labels"), fmt.Sprintf(labels, "platform"); got != want {
			t.Errorf("%s %s has the labels %s, want %s", o["kind"], at(t, o, "metadata name"), got, want)
		}
	}
	for _, c := range [][2]string{
		{"Service spec selector", selector},
		{"Service spec loadBalancerSourceRanges", "[192.0.2.0/24]"},
		{"Service spec externalTrafficPolicy", "Local"},
		{"PodDisruptionBudget spec selector matchLabels", selector},
		{"PodMonitor spec selector matchLabels", selector},
		{"NetworkPolicy spec podSelector matchLabels", selector},
		{"StatefulSet spec selector matchLabels", selector},
		{"StatefulSet spec template metadata labels", fmt.Sprintf(labels, "shop")},
		{"StatefulSet spec volumeClaimTemplates 0 apiVersion", "v1"},
		{"StatefulSet spec volumeClaimTemplates 0 kind", "PersistentVolumeClaim"},
		{"StatefulSet spec volumeClaimTemplates 0 metadata", "{name:data}"},
		{pod + "containers 0 resources", "{limits:{cpu:4,ephemeral-storage:1Gi,memory:2Gi},requests:{cpu:1.5,memory:1Gi}}"},
		{pod + "affinity nodeAffinity" + required + "nodeSelectorTerms 0 matchExpressions 0 key", "pool"},
		{pod + "affinity podAntiAffinity" + required + "0 topologyKey", "example.com/rack"},
		{pod + "affinity podAntiAffinity" + required + "1", "{labelSelector:{matchLabels:" + selector + "},topologyKey:kubernetes.io/hostname}"},
	} {
		if got := at(t, last, c[0]); got != c[1] {
			t.Errorf("%s is %s, want %s", c[0], got, c[1])
		}
	}
}

// The API server refuses a variable that a container has twice.
func TestChartNamesTheCAOnce(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"tls.from=secret":       "/run/tls/ca.crt",
		"tls.from=cert-manager": "/run/tls/ca.crt",

		"tls.from=cert-manager,tls.issuerRef.name=company":               "/run/tls/server-ca.crt",
		"extraEnv[0].name=PERDURE_CLIENT_TLS_CA,extraEnv[0].value=/mine": "/mine",
	} {
		var got []string
		for _, v := range objectsOf(t, output(t, helmTemplate(t, "perdure", withPassword, "--set", values)))["StatefulSet"][0].Spec.Template.Spec.Containers[0].Env {
			if v.Name == "PERDURE_CLIENT_TLS_CA" {
				got = append(got, v.Value)
			}
		}
		if len(got) != 1 || got[0] != want {
			t.Errorf("with %s, the pods trust %q, want %s", values, got, want)
		}
	}
}
