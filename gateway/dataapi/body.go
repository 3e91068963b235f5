package dataapi

import (
	"mime"

	"github.com/perdure/perdure/gateway/httpjson"
)

// readBody returns the members of the body, or sets c.raw.
func (c *call) readBody() (_ httpjson.Given, err error) {
	header := c.r.Header.Get("Content-Type")
	kind := header
	if kind != jsonType && kind != "" {
		kind, _, _ = mime.ParseMediaType(header) // empty if it cannot be read
	}
	// curl calls every body a form. A browser sends a form to other origins without asking them, but it names itself.
	likeCurl := (kind == formType || header == "") && c.r.Header["Origin"] == nil && c.r.Header["Sec-Fetch-Site"] == nil
	switch {
	case kind == bytesType && c.route.raw != "":
		c.raw, err = c.readAll(c.api.host.LargestMessage(c.endpoint))
		return httpjson.Given{}, err
	case c.r.ContentLength == 0:
		return httpjson.Given{}, nil
	case kind != jsonType && !likeCurl:
		return nil, c.orBytes(httpjson.WrongType(header))
	}
	most := int64(maxBody)
	if c.route.large && (c.r.ContentLength > most || c.r.ContentLength < 0) {
		most = max(most, c.api.host.LargestMessage(c.endpoint)/3*4+aroundMessage)
	}
	body, err := c.readAll(most)
	if err != nil {
		return nil, err
	}
	if body, err = httpjson.AsText(body); err != nil {
		return nil, c.orBytes(err)
	}
	given, err := httpjson.ParseBody(body)
	if err != nil && !httpjson.BeginsLikeObject(body) { // a typing error must not lead the caller to store the whole request
		return nil, c.orBytes(err)
	}
	if err != nil {
		return nil, err
	}
	weight, err := given.Weigh()
	if err != nil {
		return nil, err
	}
	return given, c.hold(weight)
}

// orBytes adds to the refusal of a body how the route takes bytes, if it does.
func (c *call) orBytes(err error) error {
	f := httpjson.Describe(err)
	if c.route.raw != "" {
		f.Message += "; to store the bytes as they are, send Content-Type: " + bytesType
	}
	return f
}

// readAll returns a body of at most so many bytes, and counts its memory.
func (c *call) readAll(most int64) ([]byte, error) {
	body, err := httpjson.ReadBody(c.held, c.r, most)
	c.read, c.needs = err == nil, int64(cap(body))
	return body, err
}
