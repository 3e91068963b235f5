package httpapi

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// defaultFile is the name of a definition in messages and in the history, unless the request gives one.
const defaultFile = "http-api"

// revision returns a revision of the realm definition. 0 means the newest, which is empty if none was applied.
func (c *call) revision(ctx context.Context, number uint64) (*client.Realm, error) {
	found, err := c.admin.GetRealm(ctx, number)
	if number == 0 && errors.Is(err, client.ErrInvalidArgument) {
		return &client.Realm{}, nil
	}
	return found, err
}

// definition returns the newest realm definition, which is empty if none was applied.
func (c *call) definition(ctx context.Context) (*realm.Realm, error) {
	found, err := c.revision(ctx, 0)
	if err != nil {
		return nil, err
	}
	if found.Revision == 0 {
		return &realm.Realm{}, nil
	}
	return realm.Parse(found.File, found.Document)
}

func getRealm(ctx context.Context, c *call) (_ any, err error) {
	var revision uint64
	if text := c.name("revision"); c.r.PathValue("revision") != "" {
		if revision, err = strconv.ParseUint(text, 10, 64); err != nil || revision == 0 {
			return nil, invalid("%.40q is not a revision; revisions begin with 1", text)
		}
	}
	found, err := c.revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	return struct {
		*client.Realm
		Document string `json:"document"`
	}{found, string(found.Document)}, nil
}

func listRevisions(ctx context.Context, c *call) (any, error) {
	list, err := c.admin.RealmHistory(ctx, c.limit())
	return object{"revisions": listOf(list)}, err
}

func (p params) file() string { return cmp.Or(p.text("file"), defaultFile) }

// document returns the definition of a request as servers take it, and its problems. It is nil if the
// definition has errors.
func (p params) document() (document []byte, problems []client.Problem) {
	r, document, err := realm.ReadOffline(p.file(), []byte(p.text("document")))
	var found []realm.Problem
	var all *realm.Problems
	switch {
	case err == nil:
		found = r.Warnings()
	case errors.As(err, &all):
		document, found = nil, *all
	default:
		document, found = nil, []realm.Problem{{Path: "document", Message: plain(err)}}
	}
	for _, p := range found {
		problems = append(problems, client.Problem{Line: p.Line, Column: p.Column, Path: p.Path, Message: p.Message, Warning: p.Warning})
	}
	return document, listOf(problems)
}

// validDocument is document for routes that refuse a definition with errors.
func (p params) validDocument() ([]byte, error) {
	document, problems := p.document()
	if document == nil {
		f := failuref("REALM_INVALID", "the definition is not valid; correct its problems")
		f.Problems = problems
		return nil, f
	}
	return document, nil
}

func validateRealm(_ context.Context, c *call) (any, error) {
	document, problems := c.document()
	return object{"valid": document != nil, "problems": problems}, nil
}

func planRealm(ctx context.Context, c *call) (any, error) {
	document, err := c.validDocument()
	if err != nil {
		return nil, err
	}
	return shownPlan(c.admin.PlanRealm(ctx, document, c.file()))
}

func applyRealm(ctx context.Context, c *call) (any, error) {
	document, err := c.validDocument()
	if err != nil {
		return nil, err
	}
	options := []client.ApplyOption{client.AsOwner(c.text("owner"))}
	if c.has("expected_revision") {
		options = append(options, client.IfRevision(uint64(value[int](c.params, "expected_revision"))))
	}
	if !c.flag("allow_delete") {
		options = append(options, client.KeepMessages())
	}
	if c.flag("allow_open") {
		options = append(options, client.AllowOpen())
	}
	if c.flag("ignore_lock") {
		options = append(options, client.IgnoreLock())
	}
	return shownPlan(c.admin.ApplyRealm(ctx, document, c.file(), options...))
}

func shownPlan(p *client.Plan, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	p.Changes, p.Warnings = listOf(p.Changes), listOf(p.Warnings)
	return p, nil
}

func upgradeRealm(ctx context.Context, c *call) (any, error) {
	done, err := c.admin.RaiseLevels(ctx)
	result := object{"raised": listOf(done)}
	if err != nil {
		return nil, after(err, result, len(done) > 0)
	}
	return result, nil
}
