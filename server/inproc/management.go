package inproc

import (
	"context"
	"net"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/listeners"
)

// VitalsGateway is the name under which every server answers [Host.Ask] with the JSON of its [Vitals].
const VitalsGateway = "vitals"

// Vitals is what monitors of RabbitMQ ask about a server, and its status lacks.
type Vitals struct {
	MemoryAlarm bool // it refuses messages for lack of memory
	DiskAlarm   bool // a disk is full, or hangs

	Files, MostFiles uint64    // open ones, and their limit; 0 if unknown
	CertificateEnds  time.Time // the earliest end; zero without certificates
}

// Definition returns the realm definition that the server has. It is empty before the first one.
// The caller checks the permission, and must not change it.
func (h *Host) Definition() *realm.Realm {
	if v := h.realm.View(); v != nil && v.Realm != nil {
		return v.Realm
	}
	return &realm.Realm{}
}

// Encrypted reports whether a connection that the server has given to a [ConnGateway] has TLS.
func Encrypted(c net.Conn) bool { return listeners.TLSOf(c) != nil }

// PermitAll returns why a user does not have a permission on the realm, or on all clusters.
func (h *Host) PermitAll(who access.Principal, p realm.Permission) error {
	return h.guard.PermitAll(who, p)
}

// AwaitDefinition waits until [Host.Definition] has every change that the realm had confirmed before the call.
func (h *Host) AwaitDefinition(ctx context.Context) error { return h.realm.Confirm(ctx) }

// Deniedf returns the error for a permission that the gateway has checked itself.
func (h *Host) Deniedf(format string, args ...any) error {
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, format, args...)
}
