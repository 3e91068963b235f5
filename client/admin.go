package client

// Admin creates and describes endpoints, stores and durables, applies definitions, and reads the status. Requests go to any
// server, or to the leader where only the leader can answer. Temporary failures, such as a missing
// leader during an election, are retried until the client's retry duration is over or the context ends.
type Admin struct{ c *Client }

// Admin returns the client's administrative interface.
func (c *Client) Admin() *Admin { return &Admin{c} }
