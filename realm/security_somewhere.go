package realm

import "slices"

// AllowsSomewhere reports whether someone has a permission on any name at all.
func (s *Security) AllowsSomewhere(who Subject, p Permission) bool {
	if s == nil {
		return true
	}
	has := func(g Grant) bool { return slices.Contains(g.May, p) }
	through := func(role string) bool { return s.roles[role] != nil && slices.ContainsFunc(s.roles[role].Allow, has) }
	u := s.users[who.Name]
	return u != nil && (slices.ContainsFunc(u.Allow, has) || slices.ContainsFunc(u.Roles, through)) || slices.ContainsFunc(who.Roles, through)
}
