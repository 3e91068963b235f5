package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// maxUsers bounds what is read as the users. A user takes some hundred bytes.
const maxUsers = 16 << 20

// copyUsers writes the users with passwords. It returns nil if there are none.
func (w *writer) copyUsers(ctx context.Context) (*File, error) {
	users, err := admin.New(w.client).ExportUsers(ctx)
	if errors.Is(err, client.ErrPermissionDenied) {
		return nil, fmt.Errorf("a backup contains the users, for which it needs the permission backup or write-realm: %w", err)
	}
	if err != nil {
		return nil, err
	}
	if err := w.remove(ctx, usersName); err != nil || len(users) == 0 { // of an earlier attempt
		return nil, err
	}
	f, err := w.file(ctx, usersName, func(f *summed) error {
		e := json.NewEncoder(f)
		e.SetIndent("", "  ")
		return e.Encode(users)
	})
	if err != nil {
		return nil, err
	}
	return &f, nil
}

// readUsers reads and checks the users of a backup.
func (b *Backup) readUsers(ctx context.Context, in io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(in, maxUsers+1))
	if err != nil {
		return err
	}
	if err := b.Manifest.Users.check(ctx, bytes.NewReader(text)); err != nil {
		return err
	}
	if json.Unmarshal(text, &b.users) != nil { // its error could quote a hash
		return errorf(NoBackup, "%s is not a list of users", b.Manifest.Users.Name)
	}
	return nil
}

// addUsers gives the users their passwords. They come before the definition, which servers refuse if no
// one could log in.
func (r *restoration) addUsers(ctx context.Context) error {
	for _, u := range r.users {
		if err := admin.New(r.client).ImportUser(ctx, u); err != nil {
			return fmt.Errorf("user %s: %w", u.Name, err)
		}
	}
	return nil
}
