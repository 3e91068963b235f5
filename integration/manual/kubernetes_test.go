//go:build unix

package manual

import "os"

// Servers of the reader stand in for the pods of the plain manifests. tools/deploycheck runs the chart.
func init() {
	const (
		page        = "docs/operate/kubernetes.md"
		noCluster   = "there is no Kubernetes; TestKubernetes of tools/deploycheck stands in for it"
		portForward = " --connect 127.0.0.1:7400 --tls-dir tls/admin"
	)
	claims = append(claims,
		claim{page: page, lang: "console", begins: "$ helm ", test: "tools/deploycheck/apiserver_test.go TestAPIServer"},
		claim{page: page, lang: "yaml", begins: "image:", test: "tools/deploycheck/chart_test.go TestChartUnderLoad"},
	)
	preparations[page] = func(r *reader) {
		if err := os.CopyFS(r.path("deploy/kubernetes"), os.DirFS(checkout+"/deploy/kubernetes")); err != nil {
			r.t.Fatal(err)
		}
		r.places = []string{"127.0.0.1:7400", r.address("perdure-0", forClients)}
	}
	directions[page] = map[string]direction{
		"./certificates.sh shop":        {prints: "tls/secret"},
		"kubectl create namespace shop": {why: noCluster},
		"kubectl -n shop create secret generic perdure-tls --from-file=tls/secret": {instead: "ls tls/secret/perdure-2.peer.key", why: noCluster},
		"kubectl -n shop apply -k .":                          {before: newServers("perdure-0", "perdure-1", "perdure-2"), why: noCluster},
		"kubectl -n shop rollout status statefulset/perdure":  {why: noCluster},
		"kubectl -n shop port-forward service/perdure 7400 &": {why: noCluster},
		"perdure pub default hello" + portForward:             {after: shows("perdure browse default"+portForward, "hello")},
	}
}
