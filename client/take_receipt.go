package client

import (
	"encoding/base64"
	"encoding/binary"
	"math"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// LeaseReceipt names one delivery of a taken message. Programs pass it on as text. It grants nothing: the server
// checks the permissions of each client that uses it.
type LeaseReceipt struct {
	Endpoint string // through which the message was taken
	Durable  string
	ID       message.ID

	lineage, lease uint64
	replyTo        string // of a request: the inbox and the number, replyToSize bytes
}

// The text of a receipt is Base64 for URLs, without padding, of these bytes. Numbers are little endian.
//
//	form u8: 1, or 2 for a request | lineage u64 | lease u64 | id u64 | with form 2: replyToSize bytes |
//	length of the endpoint less 1, u8 | endpoint | durable
const (
	plainReceipt, requestReceipt = 1, 2

	receiptHead = 1 + 3*8
	replyToSize = perdurepb.InboxAddressSize + 8
	maxReceipt  = receiptHead + replyToSize + 1 + 2*message.MaxNameLen

	// leaseBit is set in the number of every lease.
	leaseBit = 1 << 63
)

var receiptEncoding = base64.RawURLEncoding.Strict()

var errNoReceipt = clienterr.Refusal(ErrInvalidArgument, nil, "this is not a receipt; give the receipt of a taken message, unchanged")

// valid reports whether r can belong to a taken message.
func (r *LeaseReceipt) valid() bool {
	return r.lease&leaseBit != 0 && r.lineage != 0 && r.ID != 0 && r.ID != math.MaxUint64 &&
		r.Endpoint != "" && len(r.Endpoint) <= message.MaxNameLen && r.Durable != "" && len(r.Durable) <= message.MaxNameLen
}

// IsRequest reports whether the message comes from [Client.Request], so that [Client.Reply] can answer it.
func (r LeaseReceipt) IsRequest() bool { return r.replyTo != "" }

// AppendText appends the text of the receipt, which needs no escaping in JSON or URLs. It fails for the zero value.
func (r LeaseReceipt) AppendText(dst []byte) ([]byte, error) {
	if !r.valid() {
		return dst, errNoReceipt
	}
	le, b := binary.LittleEndian, append(make([]byte, 0, 128), plainReceipt)
	if r.IsRequest() {
		b[0] = requestReceipt
	}
	b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, r.lineage), r.lease), uint64(r.ID))
	b = append(append(b, r.replyTo...), byte(len(r.Endpoint)-1))
	return receiptEncoding.AppendEncode(dst, append(append(b, r.Endpoint...), r.Durable...)), nil
}

// MarshalText implements [encoding.TextMarshaler].
func (r LeaseReceipt) MarshalText() ([]byte, error) { return r.AppendText(nil) }

// String returns the text of the receipt, or "" for the zero value.
func (r LeaseReceipt) String() string {
	b, _ := r.AppendText(make([]byte, 0, 128))
	return string(b)
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (r *LeaseReceipt) UnmarshalText(text []byte) error {
	if len(text) > receiptEncoding.EncodedLen(maxReceipt) {
		return errNoReceipt
	}
	b, err := receiptEncoding.AppendDecode(make([]byte, 0, 128), text)
	if err != nil || len(b) <= receiptHead || receiptEncoding.EncodedLen(len(b)) != len(text) { // the decoder skips line breaks
		return errNoReceipt
	}
	le, rest := binary.LittleEndian, string(b[receiptHead:])
	got := LeaseReceipt{lineage: le.Uint64(b[1:]), lease: le.Uint64(b[9:]), ID: message.ID(le.Uint64(b[17:]))}
	if b[0] == requestReceipt && len(rest) > replyToSize {
		got.replyTo, rest = rest[:replyToSize], rest[replyToSize:]
	} else if b[0] != plainReceipt {
		return errNoReceipt
	}
	end := min(2+int(rest[0]), len(rest))
	got.Endpoint, got.Durable = rest[1:end], rest[end:]
	if !got.valid() || (takeKey{got.Endpoint, got.Durable}).validate() != nil {
		return errNoReceipt
	}
	*r = got
	return nil
}

// ParseLeaseReceipt reads the text of a receipt. Its error is ErrInvalidArgument.
func ParseLeaseReceipt(text string) (r LeaseReceipt, err error) {
	err = r.UnmarshalText([]byte(text))
	return r, err
}

// AckReceipts is [Tx.Ack] for taken messages. The transaction fails with ErrConflict unless they are still pending, and
// their receipts are of the durable's present lineage. Their leases may have ended.
func (t *Tx) AckReceipts(receipts ...LeaseReceipt) *Tx {
	if t.frozen() {
		return t
	}
	for i := range receipts {
		if !receipts[i].valid() {
			return t.fail(errNoReceipt)
		}
	}
	t.leased = append(t.leased, receipts...)
	return t
}
