//go:build deploy && linux

package deploycheck

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// apiServer is a real kube-apiserver with its etcd, on the loopback of the tests. It has no controllers and no nodes.
type apiServer struct{ dir string }

const kubeconfig = `{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: test}}],
  clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: apiserver.crt}}], users: [{name: test, user: {token: %q}}]}`

// anyFields defines a kind of another project, without its schema.
const anyFields = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]s.%[2]s},
  spec: {group: %[2]s, scope: Namespaced, names: {plural: %[1]s, kind: %[3]s},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`

func startAPIServer(t *testing.T) apiServer {
	needIsolation(t)
	needPrograms(t, "helm", "kubectl", "kube-apiserver", "etcd")
	a := apiServer{t.TempDir()}
	token := rand.Text()
	write(t, a.dir+"/tokens", token+",admin,admin,system:masters\n", 0o600)
	write(t, a.dir+"/config", "---\n"+fmt.Sprintf(kubeconfig, token), 0o600)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	write(t, a.dir+"/accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})), 0o600)
	start(t, "etcd", a.command("etcd", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379"))
	start(t, "kube-apiserver", a.command("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
		"--advertise-address=10.77.0.1", "--service-cluster-ip-range=10.96.0.0/24", "--cert-dir=.", "--token-auth-file=tokens", "--authorization-mode=RBAC",
		"--service-account-issuer=https://127.0.0.1:6443", "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		"--disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection")) // these two need controllers
	await(t, func() error {
		_, err := get("https://127.0.0.1:6443/readyz")
		return err
	})
	for group, kinds := range map[string][]string{"cert-manager.io": {"Issuer", "Certificate"}, "monitoring.coreos.com": {"PodMonitor", "PrometheusRule"}} {
		for _, kind := range kinds {
			output(t, a.apply("default", fmt.Sprintf(anyFields, strings.ToLower(kind)+"s", group, kind)))
		}
	}
	await(t, func() error {
		_, err := try(a.command("kubectl", "get", "issuers,certificates,podmonitors,prometheusrules"))
		return err
	})
	return a
}

// command returns a command that knows no other cluster.
func (a apiServer) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = a.dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + a.dir, "KUBECONFIG=" + a.dir + "/config"}
	return cmd
}

func (a apiServer) apply(space, manifest string, flags ...string) *exec.Cmd {
	cmd := a.command("kubectl", append([]string{"apply", "-n", space, "--warnings-as-errors", "--validate=strict", "-f", "-"}, flags...)...)
	cmd.Stdin = strings.NewReader("---\n" + manifest)
	return cmd
}

// restrict creates a namespace with the Pod Security Standard restricted.
func (a apiServer) restrict(t *testing.T, space string) {
	output(t, a.apply(space, `{apiVersion: v1, kind: Namespace, metadata: {name: `+space+`,
  labels: {pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}}}`))
}

func (a apiServer) upgrade(t *testing.T, space, name string, flags ...string) *exec.Cmd {
	return a.command("helm", append([]string{"upgrade", "--install", name, packedChart(t), "-n", space}, flags...)...)
}

// createPod returns the command that tries a pod of the manifest's StatefulSet. The API server checks a pod more strictly than its template.
func (a apiServer) createPod(t *testing.T, space, manifest string) *exec.Cmd {
	type set struct {
		Kind string
		Spec struct {
			Template struct{ Metadata, Spec map[string]any }
		}
	}
	all := decodeAll[set](t, manifest)
	pod := all[slices.IndexFunc(all, func(s set) bool { return s.Kind == "StatefulSet" })].Spec.Template
	pod.Metadata["name"] = "trial"
	pod.Spec["volumes"] = append(pod.Spec["volumes"].([]any), map[string]any{"name": "data", "persistentVolumeClaim": map[string]any{"claimName": "data"}})
	text, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": pod.Metadata, "spec": pod.Spec})
	check(t, err)
	return a.apply(space, string(text), "--dry-run=server")
}

func TestAPIServer(t *testing.T) {
	packedChart(t)
	a := startAPIServer(t) // before the other tests, because it gives up if its start is slow
	t.Parallel()
	t.Run("values", a.acceptsValues)
	t.Run("manual", a.followsTheManual)
	t.Run("from 0.4.0", a.updatesOldManifests)
	t.Run("changes", a.refusesChanges)
	t.Run("resize", a.resizes)
}

// All releases share one namespace, so Helm would refuse names that collide.
func (a apiServer) acceptsValues(t *testing.T) {
	const space = "values"
	a.restrict(t, space)
	for name, flags := range map[string][]string{
		"perdure":    {withPassword},
		"production": {manualValues(t)},
		"trial":      {withPassword, "--set", "servers=1,plainLogins={10.0.0.0/8},oneServerPerNode=false,memory=256Mi,cpu=1"},
		"bare":       {"--set", "setup.enabled=false,listen.http=false,listen.amqp=false,networkPolicy.enabled=false,disruptionBudget=false"},
		"everything": {"--values", filepath.Join(root, "tools/deploycheck/testdata/values.yaml")},
	} {
		manifest := output(t, helmTemplate(t, name, flags...))
		canFormARealm(t, objectsOf(t, manifest))
		output(t, a.apply(space, manifest, "--dry-run=server"))
		output(t, a.createPod(t, space, manifest))
		output(t, a.upgrade(t, space, name, flags...))
	}
	output(t, a.upgrade(t, space, "production", "--reuse-values", "--set", "image.tag=next,memory=8Gi"))
	asRoot := output(t, helmTemplate(t, "perdure", withPassword, "--set", "podSecurityContext.runAsUser=0"))
	failsWith(t, a.createPod(t, space, asRoot), `violates PodSecurity "restricted`)
}

// followsTheManual runs the page's commands that need no pod. Each is a first installation.
func (a apiServer) followsTheManual(t *testing.T) {
	write(t, a.dir+"/values.yaml", firstBlock(t, chartPage, "yaml"), 0o644)
	write(t, a.dir+"/dist/"+filepath.Base(packedChart(t)), read(t, packedChart(t)), 0o644)
	text := strings.NewReplacer("\\\n", "", "-n shop", "-n manual").Replace(read(t, root, chartPage))
	commands := regexp.MustCompile(`(?m)^\$ (helm .*)`).FindAllStringSubmatch(text, -1)
	if len(commands) == 0 {
		t.Fatalf("%s has no command of Helm", chartPage)
	}
	for _, command := range commands {
		contains(t, output(t, a.command("sh", "-c", "PASSWORD="+firstPassword+"; "+command[1])), "amqps://perdure.manual.svc:5671")
		output(t, a.command("helm", "uninstall", "perdure", "-n", "manual"))
	}
}

// The API server refuses another selector or claim, and another name would leave a second object.
func (a apiServer) updatesOldManifests(t *testing.T) {
	const space = "old"
	a.restrict(t, space)
	for _, name := range plainManifests(t) {
		output(t, a.apply(space, run(t, "git", "-C", root, "show", "9756c669f6cc8707b70e5aaa046697f562f45f56:deploy/kubernetes/"+name)))
	}
	selectors := func() string {
		return output(t, a.command("kubectl", "-n", space, "get", "statefulset,service,pdb,networkpolicy", "-o",
			`jsonpath={range .items[*]}{.kind} {.metadata.name} {.spec.selector} {.spec.podSelector} {.spec.type} {.spec.publishNotReadyAddresses}{"\n"}{end}`))
	}
	output(t, a.command("kubectl", "-n", space, "patch", "service/perdure", "-p", `{"spec": {"type": "NodePort"}}`))
	before := selectors()
	output(t, a.command("kubectl", "-n", space, "apply", "--warnings-as-errors", "-k", filepath.Join(root, "deploy/kubernetes")))
	failsWith(t, a.upgrade(t, space, "perdure", "--take-ownership", withPassword), "does not secure an existing realm")
	output(t, a.upgrade(t, space, "perdure", "--take-ownership", "--force-conflicts", "-f", filepath.Join(root, "deploy/helm/plain.yaml")))
	if after := selectors(); after != before {
		t.Errorf("the objects were:\n%s\nand are:\n%s", before, after)
	}
}

func (a apiServer) refusesChanges(t *testing.T) {
	const space = "stopped"
	a.restrict(t, space)
	output(t, a.upgrade(t, space, "perdure", withPassword))
	failsWith(t, a.upgrade(t, space, "perdure", withPassword, "--set", "tls.from=cert-manager"), "--replicas=0", "--force-conflicts")
	output(t, a.command("kubectl", "-n", space, "scale", "statefulset/perdure", "--replicas=0"))
	failsWith(t, a.upgrade(t, space, "perdure", withPassword, "--set", "servers=5"), "resize=3-to-5", "certificates.sh")
	output(t, a.upgrade(t, space, "perdure", withPassword, "--set", "tls.from=cert-manager", "--force-conflicts"))
	contains(t, output(t, a.command("kubectl", "-n", space, "get", "statefulset")), "0/3")
	output(t, a.command("helm", "uninstall", "perdure", "-n", space))
	output(t, a.apply(space, `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-perdure-2},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}}`))
	failsWith(t, a.upgrade(t, space, "perdure", withPassword, "--set", "servers=1"), "resize=3-to-1")
	output(t, a.upgrade(t, space, "perdure", withPassword))
}

var sizes = flag.String("sizes", "1,3,1", "the numbers of servers through which the chart goes under load")

// resizes follows the steps of each refusal, with real servers under load.
func (a apiServer) resizes(t *testing.T) {
	needPika(t)
	k := newKubelet(t, 23)
	a.restrict(t, namespace)
	upgrade := func(values string) *exec.Cmd {
		return a.upgrade(t, namespace, "perdure", withPassword, "--reuse-values", "--set", values)
	}
	rollOut := func(values string) {
		output(t, upgrade(values))
		k.apply(output(t, a.command("helm", "get", "manifest", "perdure", "-n", namespace)))
	}
	first, later, _ := strings.Cut(*sizes, ",")
	rollOut("tls.from=cert-manager,servers=" + first)
	k.trust("perdure-server")
	finish := k.startLoad("default")
	for size := range strings.SplitSeq(later, ",") {
		var definition string
		for _, match := range regexp.MustCompile(`(?m)^ +\d+\. (.*)`).FindAllStringSubmatch(failsWith(t, upgrade("servers="+size)), -1) {
			step, words := match[1], strings.Fields(match[1])
			t.Log(step)
			switch {
			case words[0] == "Repeat":
				rollOut("servers=" + size + "," + words[slices.Index(words, "--set")+1])
			case step == "perdure realm get > realm.yaml":
				definition = k.operator("realm", "get")
			case strings.HasPrefix(step, "In realm.yaml"):
				_, servers, _ := strings.Cut(step, ": ")
				write(t, filepath.Join(k.dir, "realm.yaml"), withServices(t, definition, strings.Split(servers, ", ")), 0o644)
			case words[0] == "perdure":
				k.operator(words[1:]...)
			case strings.Contains(step, " delete pvc ") && k.claims[words[len(words)-1]] != "":
				delete(k.claims, words[len(words)-1])
			default:
				t.Fatal("the test cannot follow that step")
			}
		}
		if fmt.Sprint(len(k.pods)) != size {
			t.Fatalf("the steps to %s servers have led to %d", size, len(k.pods))
		}
		await(t, func() error {
			_, err := try(k.forwarded("status", "--check"))
			return err
		})
	}
	finish()
}

// withServices gives the cluster of the default definition a service on each server.
func withServices(t *testing.T, definition string, servers []string) string {
	var services []map[string]string
	for i, server := range servers {
		services = append(services, map[string]string{"name": fmt.Sprint("main-", i+1), "server": server})
	}
	var realm map[string]any
	check(t, yaml.Unmarshal([]byte(definition), &realm))
	realm["clusters"].([]any)[0].(map[string]any)["services"] = services
	text, err := yaml.Marshal(realm)
	check(t, err)
	return string(text)
}
