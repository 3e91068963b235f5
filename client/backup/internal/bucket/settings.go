package bucket

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Scheme begins the address of a bucket.
const Scheme = "s3://"

// Open returns the prefix that an address s3://BUCKET/PREFIX names. It sends no request. environ has NAME=VALUE for:
//
//	AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL    the object store, unless it is that of AWS
//	AWS_ENDPOINT_URL_STS, AWS_ENDPOINT_URL   the service that takes a web identity's token, unless it is that of AWS
//	AWS_REGION, AWS_DEFAULT_REGION           without them, the library asks the store
//	AWS_CA_BUNDLE                            further CAs for the store's certificate
//	AWS_PROFILE, AWS_CONFIG_FILE             otherwise, the profile that names these three
//	AWS_SERVER_SIDE_ENCRYPTION               AES256 or aws:kms, with the key AWS_SSE_KMS_KEY_ID
//
// The credentials are the first of these:
//
//	AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN
//	the role of AWS_WEB_IDENTITY_TOKEN_FILE, AWS_CONTAINER_CREDENTIALS_* or AWS_EC2_METADATA_SERVICE_ENDPOINT
//	AWS_PROFILE in AWS_SHARED_CREDENTIALS_FILE, or in ~/.aws/credentials
func Open(address string, environ []string) (*Prefix, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(address, Scheme), "/")
	if strings.Contains(address, "@") && strings.Contains(name, ":") || strings.Contains(name, "@") {
		return nil, errors.New("the address of a bucket takes no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if strings.Contains(name, ":") || s3utils.CheckValidBucketName(name) != nil {
		return nil, fmt.Errorf("%q is not the name of a bucket; write s3://BUCKET/PREFIX, and give the host in AWS_ENDPOINT_URL", name)
	}
	if prefix = strings.TrimRight(prefix, "/"); prefix != "" {
		if slices.ContainsFunc(strings.Split(prefix, "/"), func(part string) bool { return part == "" || part == "." || part == ".." }) {
			return nil, fmt.Errorf("%s has an empty part, or one of only dots; remove it", address)
		}
		prefix += "/"
	}
	s, err := variables(environ).store(name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return &Prefix{store: s, prefix: prefix}, nil
}

// store is a bucket, with the client that reaches it.
type store struct {
	core       *minio.Core
	transport  *http.Transport
	bucket     string
	endpoint   string
	source     string             // of the credentials, for errors
	encryption encrypt.ServerSide // nil: as the bucket does by itself

	// Tests may replace these two before the first request.
	Dial      func(ctx context.Context, network, address string) (net.Conn, error)
	LeastPart int

	patience time.Duration
	waiting  func(cause error)
	answered atomic.Bool               // a request has succeeded
	moved    atomic.Pointer[time.Time] // when a connection last carried something
}

type variables []string

// get returns the value of the first of some variables that has one.
func (v variables) get(names ...string) string {
	for _, name := range names {
		for _, kv := range slices.Backward(v) {
			if value, ok := strings.CutPrefix(kv, name+"="); ok {
				if value = strings.TrimSpace(value); value != "" {
					return value
				}
				break
			}
		}
	}
	return ""
}

func (v variables) store(bucket string) (*store, error) {
	v, err := v.withProfile()
	if err != nil {
		return nil, err
	}
	given := v.get("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
	at, err := url.Parse(cmp.Or(given, "https://s3.amazonaws.com"))
	if err != nil || at.Scheme != "http" && at.Scheme != "https" || at.Host == "" || at.User != nil || strings.Trim(at.Path, "/") != "" {
		// The value may have a password.
		return nil, errors.New("AWS_ENDPOINT_URL, or the profile's endpoint_url, must be https://HOST or http://HOST, with a port if needed, and nothing else")
	}
	s := &store{bucket: bucket, endpoint: at.Scheme + "://" + at.Host, LeastPart: leastPart, patience: defaultPatience}
	if s.encryption, err = v.encryption(); err != nil {
		return nil, err
	}
	if s.transport, err = v.transport(s); err != nil {
		return nil, err
	}
	keys, err := v.credentials(s)
	if err != nil {
		return nil, err
	}
	s.core, err = minio.NewCore(at.Host, &minio.Options{
		Creds: keys, Secure: at.Scheme == "https", Region: v.get("AWS_REGION", "AWS_DEFAULT_REGION"), Transport: s.transport, MaxRetries: 1,
	})
	if err == nil && given != "" { // the library would replace an address of AWS, and miss a private endpoint
		s.core.SetS3EnableDualstack(strings.Contains(at.Host, ".dualstack."))
	}
	return s, err
}

// encryption returns what uploads ask of the store, or nil.
func (v variables) encryption() (encrypt.ServerSide, error) {
	switch kind, key := v.get("AWS_SERVER_SIDE_ENCRYPTION"), v.get("AWS_SSE_KMS_KEY_ID"); {
	case kind == "" && key == "":
		return nil, nil
	case kind == "AES256" && key == "":
		return encrypt.NewSSE(), nil
	case kind == "aws:kms" || kind == "":
		return encrypt.NewSSEKMS(key, nil)
	}
	return nil, errors.New("AWS_SERVER_SIDE_ENCRYPTION must be AES256 or aws:kms, and only aws:kms takes AWS_SSE_KMS_KEY_ID")
}

// credentials finds the credentials, and notes their source in s.
func (v variables) credentials(s *store) (*credentials.Credentials, error) {
	id, secret := v.get("AWS_ACCESS_KEY_ID"), v.get("AWS_SECRET_ACCESS_KEY")
	if (id == "") != (secret == "") {
		return nil, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set; set both")
	}
	if id != "" {
		s.source = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
		return credentials.NewStaticV4(id, secret, v.get("AWS_SESSION_TOKEN")), nil
	}
	if role := v.role(); role != nil {
		s.source = "the role that the AWS_ variables name"
		role.Client.Transport = s.transport
		return credentials.New(explained{role}), nil
	}
	file := v.get("AWS_SHARED_CREDENTIALS_FILE")
	if home := v.get("HOME", "USERPROFILE"); file == "" && home != "" {
		if _, err := os.Stat(filepath.Join(home, ".aws", "credentials")); err == nil {
			file = filepath.Join(home, ".aws", "credentials")
		}
	}
	if file == "" {
		return nil, errors.New("there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE")
	}
	profile := cmp.Or(v.get("AWS_PROFILE"), "default")
	s.source = fmt.Sprintf("the profile %s of %s", profile, file)
	if _, err := os.ReadFile(file); err != nil {
		return nil, fmt.Errorf("the credentials cannot be read: %w", err)
	}
	keys := credentials.NewFileAWSCredentials(file, profile)
	if found, err := keys.GetWithContext(nil); err != nil || found.AccessKeyID == "" { // its error could quote a key
		return nil, fmt.Errorf("%s has no valid credentials; correct the file, or set AWS_PROFILE", s.source)
	}
	return keys, nil
}

// role returns the source of a role's credentials, or nil if no variable names one. Without any, the library would ask
// the metadata service of EC2 at its usual address.
func (v variables) role() *credentials.IAM {
	role := &credentials.IAM{Client: &http.Client{Timeout: silence}, Region: v.get("AWS_REGION", "AWS_DEFAULT_REGION")}
	role.EKSIdentity.TokenFile, role.EKSIdentity.RoleARN = v.get("AWS_WEB_IDENTITY_TOKEN_FILE"), v.get("AWS_ROLE_ARN")
	role.Container.CredentialsFullURI = v.get("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	role.Container.CredentialsRelativeURI = v.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
	if role.EKSIdentity.TokenFile != "" {
		role.Endpoint = v.get("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL") // the token is for that store, and must not go to AWS
	}
	if role.EKSIdentity.TokenFile+role.Container.CredentialsFullURI+role.Container.CredentialsRelativeURI != "" {
		return role
	}
	if role.Endpoint = strings.TrimRight(v.get("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/"); role.Endpoint != "" {
		return role
	}
	return nil
}

var errNoRole = errors.New("the role that the AWS_ variables name gives no credentials")

// explained is a role whose errors cannot pass for those of the store. A missing file with a token is no missing object.
type explained struct{ *credentials.IAM }

// RetrieveWithCredContext implements [credentials.Provider].
func (r explained) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := r.IAM.RetrieveWithCredContext(cc)
	if err != nil {
		err = fmt.Errorf("%w: %s", errNoRole, err.Error())
	}
	return keys, err
}

func (v variables) transport(s *store) (*http.Transport, error) {
	t, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	t.ResponseHeaderTimeout = 0 // effort.watch limits it
	s.Dial = t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := s.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return watched{c, s}, nil
	}
	if file := v.get("AWS_CA_BUNDLE"); file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		if t.TLSClientConfig.RootCAs, err = x509.SystemCertPool(); err != nil {
			t.TLSClientConfig.RootCAs = x509.NewCertPool()
		}
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s has no certificate in PEM form", file)
		}
	}
	return t, nil
}

// watched is a connection that notes when it carries something. The library's own limits do not cover the body of a request or an answer.
type watched struct {
	net.Conn
	of *store
}

// Read implements [net.Conn].
func (c watched) Read(b []byte) (int, error) { return c.note(c.Conn.Read(b)) }

// Write implements [net.Conn].
func (c watched) Write(b []byte) (int, error) { return c.note(c.Conn.Write(b)) }

func (c watched) note(n int, err error) (int, error) {
	if n > 0 {
		c.of.moved.Store(new(time.Now()))
	}
	return n, err
}
