package realm

import "slices"

// AllowsSomewhere reports whether someone has a permission on any name at all.
func (s *Security) AllowsSomewhere(who Subject, p Permission) bool {
	return s == nil || s.hasGrant(who, func(g Grant) bool { return slices.Contains(g.May, p) })
}

// HasPatternsSomewhere reports whether someone has a grant with patterns in any virtual host.
func (s *Security) HasPatternsSomewhere(who Subject) bool {
	return s != nil && s.hasGrant(who, Grant.hasPatterns)
}

// hasGrant reports whether someone has a grant of a kind, also through a role.
func (s *Security) hasGrant(who Subject, has func(Grant) bool) bool {
	through := func(role string) bool { return s.roles[role] != nil && slices.ContainsFunc(s.roles[role].Allow, has) }
	u := s.users[who.Name]
	return u != nil && (slices.ContainsFunc(u.Allow, has) || slices.ContainsFunc(u.Roles, through)) || slices.ContainsFunc(who.Roles, through)
}
