package bucket

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// proof is what a caller must show to get the credentials of the role. Like them, it is a secret.
const proof = "hidden-proof"

// issuer gives out the credentials of a role, as STS, a container's agent and the metadata service of EC2 do.
type issuer struct {
	url     string
	issued  atomic.Int64 // the number in the last credentials
	life    atomic.Int64 // of the next ones, a time.Duration
	refuses atomic.Bool
}

func startIssuer(t *testing.T) *issuer {
	// The library prefers these variables of the process to its settings, and some would lead it to a real service.
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN", "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
	} {
		t.Setenv(name, "")
	}
	const (
		roles  = "/latest/meta-data/iam/security-credentials/"
		asJSON = `{"Code": "Success", "AccessKeyId": "role%d", "SecretAccessKey": "hidden", "Token": "hidden%[1]d", "Expiration": %q}`
		asXML  = `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>role%d</AccessKeyId><SecretAccessKey>hidden</SecretAccessKey><SessionToken>hidden%[1]d</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`
	)
	i := &issuer{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		issue := func(format string) {
			fmt.Fprintf(w, format, i.issued.Add(1), time.Now().Add(time.Duration(i.life.Load())).UTC().Format(time.RFC3339))
		}
		session := r.Header.Get("X-aws-ec2-metadata-token") == proof
		switch request := r.Method + " " + r.URL.Path; {
		case i.refuses.Load():
			http.Error(w, "<Error><Code>AccessDenied</Code><Message>Forbidden</Message></Error>", http.StatusForbidden)
		case request == "POST /sts" && r.PostFormValue("WebIdentityToken") == proof && r.PostFormValue("RoleArn") == "arn":
			issue(asXML)
		case request == "GET /container" && r.Header.Get("Authorization") == proof, request == "GET "+roles+"backups" && session:
			issue(asJSON)
		case request == "PUT /latest/api/token":
			fmt.Fprint(w, proof)
		case request == "GET "+roles && session:
			fmt.Fprint(w, "backups")
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(s.Close)
	i.url = s.URL
	return i
}

// roles has a function for each source of a role. It returns a prefix that gets its credentials from the issuer.
var roles = map[string]func(*testing.T, *issuer, http.HandlerFunc) *Prefix{
	"instance": func(t *testing.T, i *issuer, store http.HandlerFunc) *Prefix {
		return serve(t, store, "AWS_EC2_METADATA_SERVICE_ENDPOINT="+i.url+"/")
	},
	"container": func(t *testing.T, i *issuer, store http.HandlerFunc) *Prefix {
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", proof)
		return serve(t, store, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+i.url+"/container")
	},
	"container with a token file": func(t *testing.T, i *issuer, store http.HandlerFunc) *Prefix {
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file(t, []byte(proof)))
		return serve(t, store, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+i.url+"/container")
	},
	"web identity": func(t *testing.T, i *issuer, store http.HandlerFunc) *Prefix {
		return serve(t, store, "AWS_WEB_IDENTITY_TOKEN_FILE="+file(t, []byte(proof)), "AWS_ROLE_ARN=arn", "AWS_ENDPOINT_URL_STS="+i.url+"/sts")
	},
}

// The token goes to the store, unless a variable names another service.
func TestWebIdentityOfAnotherStore(t *testing.T) {
	const store = "http://127.0.0.1:1"
	if role := (variables{"AWS_WEB_IDENTITY_TOKEN_FILE=token", "AWS_ENDPOINT_URL=" + store}).role(); role.Endpoint != store {
		t.Errorf("the token goes to %q", role.Endpoint)
	}
}

func TestTokenFileIsMissing(t *testing.T) {
	p := serve(t, http.NotFound, "AWS_WEB_IDENTITY_TOKEN_FILE="+t.TempDir()+"/gone", "AWS_ENDPOINT_URL_STS="+startIssuer(t).url)
	if err := p.Remove(t.Context(), "x"); !strings.Contains(fmt.Sprint(err), "gives no credentials") {
		t.Errorf("the error is %v", err)
	}
}

// A backup may take longer than the credentials of a role last.
func TestRoleSignsAndRenews(t *testing.T) {
	for name, open := range roles {
		t.Run(name, func(t *testing.T) {
			i := startIssuer(t)
			p := open(t, i, func(w http.ResponseWriter, r *http.Request) {
				last, signature, token := i.issued.Load(), r.Header.Get("Authorization"), r.Header.Get("X-Amz-Security-Token")
				if !strings.Contains(signature, fmt.Sprintf("Credential=role%d/", last)) || token != fmt.Sprint("hidden", last) {
					t.Errorf("after %d credentials, the store gets %q with the token %q", last, signature, token)
				}
				w.WriteHeader(http.StatusNoContent)
			})
			remove := func() int64 {
				must(0, p.Remove(t.Context(), "x"))
				return i.issued.Load()
			}
			i.life.Store(int64(-time.Hour))
			expired := remove()
			i.life.Store(int64(time.Hour))
			if renewed, kept := remove(), remove(); expired == 0 || renewed != expired+1 || kept != renewed {
				t.Errorf("the issuer has counted %d, %d and %d; want one renewal", expired, renewed, kept)
			}
		})
	}
}

// Without credentials, the store gets no request. They are asked for again.
func TestRoleIsRefused(t *testing.T) {
	for name, open := range roles {
		t.Run(name, func(t *testing.T) {
			i := startIssuer(t)
			p := open(t, i, func(w http.ResponseWriter, _ *http.Request) {
				if i.refuses.Load() {
					t.Error("the store gets a request")
				}
				w.WriteHeader(http.StatusNoContent)
			})
			i.refuses.Store(true)
			if err := p.Remove(t.Context(), "x"); !regexp.MustCompile("gives no credentials: .*Forbidden").MatchString(fmt.Sprint(err)) ||
				strings.Contains(err.Error(), "hidden") {
				t.Errorf("the error is %v", err)
			}
			i.refuses.Store(false)
			if err := p.Remove(t.Context(), "x"); err != nil {
				t.Error(err)
			}
		})
	}
}
