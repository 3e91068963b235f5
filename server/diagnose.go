package server

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/listeners"
)

// Diagnose describes a server that would start with this configuration on this machine. It opens no
// listener, and does not create the data directory. The error says why the server could not read its
// certificates; the description is complete otherwise.
func (c *Config) Diagnose() (*perdurepb.DiagnoseResponse, error) {
	t, err := c.openTLS(slog.New(slog.DiscardHandler))
	r, dir := c.describe(&t), c.Data
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		dir = filepath.Dir(dir) // the server creates its directory there
	}
	proto.Merge(r, datadir.ProbeDisk(dir))
	return r, err
}

// describe returns what the configuration and the process say, without any measurement.
func (c *Config) describe(t *listeners.TLS) *perdurepb.DiagnoseResponse {
	r := &perdurepb.DiagnoseResponse{Server: c.Name, Version: BuildVersion(), BuildRevision: BuildRevision(), Data: strings.ToValidUTF8(c.Data, "?"), Listeners: []*perdurepb.DiagnosedListener{
		{Name: "client", Address: c.ListenClient, Advertised: cmp.Or(c.AdvertiseClient, c.ListenClient), Plain: c.Insecure || c.TLSCert == ""},
		{Name: "peer", Address: c.ListenPeer, Advertised: cmp.Or(c.AdvertisePeer, c.ListenPeer), Plain: c.Insecure || c.PeerTLSCert == ""},
		{Name: "ops", Address: c.ListenOps, Plain: c.Insecure || c.TLSCert == ""},
	}}
	if c.ListenHTTP != "" {
		r.Listeners = append(r.Listeners, &perdurepb.DiagnosedListener{Name: "http", Address: c.ListenHTTP, Plain: c.Insecure || c.TLSCert == ""})
	}
	if c.ListenAMQP != "" {
		r.Listeners = append(r.Listeners, &perdurepb.DiagnosedListener{Name: "amqp", Address: c.ListenAMQP, Plain: c.Insecure || c.TLSCert == ""})
	}
	if c.ListenAMQPAPI != "" {
		r.Listeners = append(r.Listeners, &perdurepb.DiagnosedListener{Name: "amqp_api", Address: c.ListenAMQPAPI, Plain: c.Insecure || c.TLSCert == ""})
	}
	r.OpenFiles, _ = listeners.OpenFiles()
	r.OneAuthority, r.BacksUp = t.OneAuthority(), c.backsUpElsewhere()
	r.SetsUp = c.setsUp()
	r.PlainLogins = strings.Trim(c.PlainLogins, ", ")
	for _, k := range []*certs.Keeper{t.Own, t.Peer} {
		if k != nil {
			file, end := k.Ends()
			r.Certificates = append(r.Certificates, &perdurepb.DiagnosedCertificate{File: strings.ToValidUTF8(file, "?"), Expires: end.Unix()})
		}
	}
	return r
}
