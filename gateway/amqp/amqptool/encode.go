package amqptool

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// EncodeTable converts an object of [ParseObject] into a table that fits into a frame.
func EncodeTable(object map[string]any) (wire.Table, error) {
	v, err := encodeValue(object, wire.MaxDepth)
	if err == nil && len(v.Raw) > maxProperties {
		err = fmt.Errorf("they take %d bytes, and may take %d", len(v.Raw), maxProperties)
	}
	return v.Table(), err
}

// EncodeForGateway converts an object of [ParseObject] into the properties of a message for a gateway, which checks the user_id.
// The headers are one of its members. It adds no property.
func EncodeForGateway(properties map[string]any) (string, error) {
	var p wire.Properties
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		if err := setForGateway(&p, name, properties[name]); err != nil {
			return "", invalidf("property %.40q: %v", name, err)
		}
	}
	return p.Encode(), nil
}

func setForGateway(p *wire.Properties, name string, value any) error {
	switch {
	case value == nil:
	case name == "headers":
		headers, ok := value.(map[string]any)
		if !ok {
			return errors.New("it must be an object")
		}
		table, err := EncodeTable(headers)
		p.SetHeaders(table)
		return err
	case name == "user_id":
		user, ok := value.(string)
		if !ok || len(user) > wire.MaxShort {
			return fmt.Errorf("it must be a text of at most %d bytes", wire.MaxShort)
		}
		p.UserID, p.Present = user, p.Present|wire.HasUserID
	case name == "delivery_mode":
		p.Present |= wire.HasDeliveryMode
		fallthrough
	default:
		return setProperty(p, name, value)
	}
	return nil
}
