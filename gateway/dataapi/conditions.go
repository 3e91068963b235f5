package dataapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
)

// condition is what If-Match and If-None-Match demand of a key.
type condition struct{ match, none httpjson.Tags }

func conditionOf(r *http.Request) condition {
	return condition{httpjson.TagsOf(r, "If-Match"), httpjson.TagsOf(r, "If-None-Match")}
}

// matches reports whether If-Match holds.
func (want condition) matches(e client.Entry) bool {
	return want.match == nil || e.Exists() && want.match.Match(e.Version().String())
}

// differs reports whether If-None-Match holds.
func (want condition) differs(e client.Entry) bool {
	return want.none == nil || !e.Exists() || !want.none.Match(e.Version().String())
}

// unmet explains why the condition does not hold for an entry.
func (want condition) unmet(e client.Entry) error {
	switch {
	case !e.Exists():
		return httpjson.Unmet("If-Match does not hold, because there is no key %q", e.Key)
	case !want.matches(e):
		return httpjson.Unmet(`If-Match does not hold, because key %q has the ETag "%v"; read it again`, e.Key, e.Version())
	}
	return httpjson.Unmet(`If-None-Match does not hold, because key %q has the ETag "%v"`, e.Key, e.Version())
}

// delegate gives a transaction the condition, and reports whether a store can check it.
func (want condition) delegate(tx *client.Tx, m *client.Map, key string) bool {
	if want.match == nil && want.none.Any() {
		tx.ExpectRevision(m, key, 0)
		return true
	}
	if len(want.match) != 1 || want.none != nil {
		return false
	}
	v, err := client.ParseVersion(httpjson.Untagged(want.match[0]))
	if err == nil {
		tx.ExpectVersion(m, key, v)
	}
	return err == nil
}

// changeKey changes the key of the path, under the condition and the Idempotency-Key of the request.
//
// If a store cannot check the condition, changeKey reads the key, and demands that it has not changed since. Otherwise it begins again.
func (c *call) changeKey(ctx context.Context, m *client.Map, change func(tx *client.Tx, key string)) ([]client.Receipt, error) {
	key, want := c.name("key"), conditionOf(c.r)
	for {
		tx, err := c.begin()
		if err != nil {
			return nil, err
		}
		if change(tx, key); want.match == nil && want.none == nil {
			return tx.Commit(ctx)
		}
		if want.delegate(tx, m, key) {
			receipts, err := tx.Commit(ctx)
			if isUnmet(err) {
				err = httpjson.Describe(err).WithStatus(http.StatusPreconditionFailed)
			}
			return receipts, err
		}
		e, err := m.Get(ctx, key)
		if err != nil {
			return nil, err
		}
		holds := want.matches(e) && want.differs(e)
		switch {
		case !holds: // only a repeat gets past these two, and only the store knows whether this is one
			tx.ExpectRevision(m, key, 0).ExpectRevision(m, key, 1)
		case e.Exists():
			tx.ExpectVersion(m, key, e.Version())
		default:
			tx.ExpectRevision(m, key, 0)
		}
		switch receipts, err := tx.Commit(ctx); {
		case isUnmet(err) && !holds:
			return nil, want.unmet(e)
		case !isUnmet(err):
			return receipts, err
		}
	}
}

// isUnmet reports whether a transaction has failed for one of its conditions.
func isUnmet(err error) bool {
	var refusal *client.Error
	return errors.Is(err, client.ErrConflict) && errors.As(err, &refusal) && !refusal.KeyReused
}
