//go:build s3

package buckets

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/fleet"
)

const (
	accessKey, secretKey = "tester", "only-for-this-test"
	bucketName           = "backups"
	patience             = 3 * time.Minute
)

func TestMain(m *testing.M) { harness.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startWeed starts SeaweedFS with one bucket, and returns a client.
func startWeed(t *testing.T) *minio.Core {
	dir := t.TempDir()
	users := fmt.Sprintf(`{"identities": [{"name": "tester", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`, accessKey, secretKey)
	check(t, os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600))
	ports, err := fleet.FreePorts(8)
	check(t, err)
	cmd := exec.Command("weed", "server", "-dir", dir, "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB", "1024", "-volume.max", "100", "-volume.minFreeSpace", "0",
		"-s3", "-s3.config", filepath.Join(dir, "users.json"), "-s3.port.iceberg", "0",
		"-s3.localSocket", filepath.Join(dir, "s3.sock"), "-filer.localSocket", filepath.Join(dir, "filer.sock"))
	for i, part := range []string{"s3", "filer", "volume", "master"} {
		cmd.Args = append(cmd.Args, fmt.Sprintf("-%s.port=%d", part, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", part, ports[2*i+1]))
	}
	return startStore(t, cmd, dir, ports[0])
}

// startRclone is startWeed for rclone serve s3.
func startRclone(t *testing.T) *minio.Core {
	ports, err := fleet.FreePorts(1)
	check(t, err)
	cmd := exec.Command("rclone", "serve", "s3", t.TempDir(), "--addr", fmt.Sprint("127.0.0.1:", ports[0]), "--auth-key", accessKey+","+secretKey)
	return startStore(t, cmd, t.TempDir(), ports[0])
}

func startStore(t *testing.T, cmd *exec.Cmd, dir string, port int) *minio.Core {
	var said bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}, &said, &said
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; install the packages seaweedfs and rclone from conda-forge, and put their programs into PATH", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("the end of the store's log:\n%s", said.Bytes()[max(0, said.Len()-2000):])
		}
	})
	core, err := minio.NewCore(net.JoinHostPort("127.0.0.1", fmt.Sprint(port)), &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1",
	})
	check(t, err)
	harness.Await(t, patience, cmd.Args[0], func(ctx context.Context) error {
		_ = core.MakeBucket(ctx, bucketName, minio.MakeBucketOptions{}) // it may exist; the next request tells
		_, err := core.Client.PutObject(ctx, bucketName, "probe", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		return err
	})
	return core
}

// rig is a prefix in the bucket, behind a proxy that can drop requests.
type rig struct {
	*testing.T
	program string
	direct  *minio.Core
	prefix  string
	place   string
	environ []string
	drops   atomic.Pointer[func(*http.Request) bool]
}

func newRig(t *testing.T, program string, direct *minio.Core) *rig {
	r := &rig{T: t, program: program, direct: direct, prefix: t.Name() + "/", place: "s3://" + bucketName + "/" + t.Name()}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: direct.EndpointURL().Host})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if drops := r.drops.Load(); drops != nil && (*drops)(request) {
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, request)
	}))
	t.Cleanup(proxy.Close)
	r.environ = []string{
		"AWS_ENDPOINT_URL_S3=" + proxy.URL, "AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey, "AWS_SESSION_TOKEN=", "HOME=" + t.TempDir(),
	}
	return r
}

// drop makes the proxy close the connections of the chosen requests, until mend is called.
func (r *rig) drop(chosen func(*http.Request) bool) (mend func()) {
	r.drops.Store(&chosen)
	return func() { r.drops.Store(nil) }
}

// servers starts servers that know the bucket.
func (r *rig) servers(count int, flags ...string) *harness.Fleet {
	f := harness.New(r.T, count)
	for _, n := range f.Nodes {
		n.Program, n.Flags = r.program, flags
		for _, variable := range r.environ {
			n.SetVariable(variable)
		}
	}
	f.StartAll()
	return f
}

func (r *rig) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.Context(), r.program, args...)
	cmd.Env = r.environ
	return cmd
}

// run runs a command, which must end with a code and say something.
func (r *rig) run(code int, says string, args ...string) {
	r.Helper()
	cmd := r.command(args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), says) || strings.Contains(string(out), secretKey) {
		r.Fatalf("perdure %s: %v, want %d and %q:\n%s", strings.Join(args, " "), err, code, says, out)
	}
}

// list returns the backups in a state, the oldest first. An empty state means all.
func (r *rig) list(state backups.State) (found []backups.Entry) {
	r.Helper()
	out, err := r.command("backup", "ls", r.place, "-o", "json").Output()
	check(r.T, err)
	var list struct{ Backups []backups.Entry }
	check(r.T, json.Unmarshal(out, &list))
	for _, e := range list.Backups {
		if state == "" || e.State == state {
			found = append(found, e)
		}
	}
	return found
}

// awaitGood waits for a good backup that begins after the call.
func (r *rig) awaitGood(limit time.Duration) {
	r.Helper()
	since := time.Now().Truncate(time.Second)
	harness.Await(r.T, limit, "a new good backup", func(context.Context) error {
		harness.Pause(time.Second) // each look starts a process
		if good := r.list(backups.Good); len(good) == 0 || !good[len(good)-1].Made.After(since) {
			return fmt.Errorf("there are %+v", good)
		}
		return nil
	})
}

// uploads returns how many uploads are unfinished.
func (r *rig) uploads() int {
	r.Helper()
	found, err := r.direct.ListMultipartUploads(r.Context(), bucketName, r.prefix, "", "", "", 1000)
	if len(found.CommonPrefixes) > 0 { // rclone splits names at an empty delimiter
		found, err = r.direct.ListMultipartUploads(r.Context(), bucketName, r.prefix, "", "", "|", 1000)
	}
	if minio.ToErrorResponse(err).Code == minio.NoSuchUpload { // from rclone
		return 0
	}
	check(r.T, err)
	return len(found.Uploads)
}
