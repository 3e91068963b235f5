package catalog

import (
	"errors"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// ErrUnknownCommand means that a newer version wrote the command. The replica must
// stop: if it skipped the command, its state would differ from that of the others.
var ErrUnknownCommand = errors.New("catalog: command of a newer version; upgrade this server")

// errUndecodable means that bytes are not a command of any version. Every replica
// skips them.
var errUndecodable = errors.New("not a command")

// Found records the core servers and the id that they drew when the realm
// formed. Repeating it is harmless; another id is refused.
type Found struct {
	RealmID [16]byte
	Core    []CoreServer // only Name and Peer; replica n of the realm group is at Core[n-1]
}

// CoreServer is a member of the realm group.
type CoreServer struct {
	Name string
	Peer string // address for other servers, when the server became a core server
	// Seat is its first replica of the realm group, in the group's first epoch.
	Seat   uint64
	Server uint64 // id
}

// Apply makes a document the newest revision.
type Apply struct {
	Document []byte
	File     string // name of the document, for messages
	Expected uint64 // with Check: the revision that must be the newest
	Check    bool
	// Moves lets a store that the document lists in another cluster move there. Without it, the store is
	// deleted and begins empty. It needs [LevelMove].
	Moves bool
	// ClosedAt is the count of changes at which stores were closed for this definition, or 0. With another count, the
	// result is a Conflict. It needs [LevelClose].
	ClosedAt uint64
}

// Register records the addresses of a server. Its name determines its id.
type Register struct{ Server Server }

// Server describes a registered server.
type Server struct {
	ID     uint64
	Name   string
	Client string // address for clients
	Peer   string // address for other servers
	Ops    string // address for operators
	Region string
	Core   bool
}

// Claim claims a replica id for the data directory that has drawn Tag. The first claim
// of an id wins. Repeating it is harmless; another tag is refused.
type Claim struct {
	Cluster uint64 // or RealmGroup
	Replica uint64
	Server  uint64 // id
	Tag     uint64 // random, kept in the data directory; not 0
}

// Encode returns the command for the log.
func (c Found) Encode() []byte {
	found := &statepb.CatalogFound{RealmId: c.RealmID[:]}
	for _, s := range c.Core {
		found.Core = append(found.Core, &statepb.CatalogCore{Name: s.Name, Peer: s.Peer})
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Found{Found: found}})
}

// Encode reads the document and returns the command for the log. If the document is
// invalid, the error is a *realm.Problems, and the caller must not propose anything.
//
// The document is read here, before it enters the log, for two reasons. Reading a
// large one takes seconds. And its rules may differ between versions, which must not affect
// the state. The command contains the document in a form that every version reads alike:
// see [realm.Read].
func (c Apply) Encode() ([]byte, error) {
	r, document, err := realm.Read(c.File, c.Document)
	if err != nil {
		return nil, err
	}
	c.Document = document
	return c.EncodeRead(r), nil
}

// EncodeRead is Encode for a caller that has read the document. r and c.Document are the results
// of [realm.Read].
func (c Apply) EncodeRead(r *realm.Realm) []byte {
	r = r.Split()
	apply := &statepb.CatalogApply{
		Document: c.Document, File: strings.ToValidUTF8(c.File, "?"), ExpectedRevision: c.Expected, Check: c.Check,
		Definition: definitionPage(r), Moves: c.Moves, ClosedAt: c.ClosedAt,
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Extended{Extended: apply}})
}

// Encode returns the command for the log.
func (c Register) Encode() []byte {
	s := c.Server
	s.ID = 0
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Register{Register: &statepb.CatalogRegister{Server: s.page()}}})
}

// Encode returns the command for the log.
func (c Claim) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Claim{Claim: &statepb.CatalogClaim{
		Cluster: c.Cluster, Replica: c.Replica, Server: c.Server, Tag: c.Tag,
	}}})
}

func (s Server) page() *statepb.CatalogServer {
	return &statepb.CatalogServer{
		Id: s.ID, Name: s.Name, Client: s.Client, Peer: s.Peer,
		Ops: s.Ops, Region: s.Region, Core: s.Core,
	}
}

func serverOf(p *statepb.CatalogServer) Server {
	return Server{
		ID: p.GetId(), Name: p.GetName(), Client: p.GetClient(), Peer: p.GetPeer(),
		Ops: p.GetOps(), Region: p.GetRegion(), Core: p.GetCore(),
	}
}

// encode encodes a message. Equal messages give equal bytes, also with other versions
// of the library, because the messages of this package contain no maps.
func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		// Only text that is not UTF-8 can fail. A command with no bytes is
		// answered as undecodable.
		return nil
	}
	return b
}

// decode reads a command. Errors are errUndecodable or ErrUnknownCommand.
func decode(b []byte) (*statepb.CatalogCommand, error) {
	c := &statepb.CatalogCommand{}
	if proto.Unmarshal(b, c) != nil {
		// The library's error texts differ between builds, but results must not.
		return nil, errUndecodable
	}
	if newer(c.ProtoReflect()) || Level(c.GetRaise().GetLevel()) > NewestLevel {
		return nil, ErrUnknownCommand
	}
	if c.GetCommand() == nil {
		return nil, errUndecodable
	}
	return c, nil
}

// newer reports whether m or a message in it has fields that this version does
// not know.
func newer(m protoreflect.Message) bool {
	found := len(m.GetUnknown()) > 0
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				found = found || newer(v.List().Get(i).Message())
			}
		default:
			found = found || newer(v.Message())
		}
		return !found
	})
	return found
}
