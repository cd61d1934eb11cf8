package event

import "strconv"

// appendSettles appends the "settles" field of an event's JSON. For a timer it writes the due time instead of a fencing
// token.
func appendSettles(dst []byte, all []Settlement) []byte {
	dst = append(dst, `,"settles":[`...)
	for i, s := range all {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendQuoted(append(dst, `{"group":`...), s.Group)
		dst = strconv.AppendUint(append(dst, `,"position":`...), s.Position, 10)
		if s.Group == StreamTimers {
			dst = appendQuoted(append(dst, `,"due":`...), s.Key)
		} else {
			dst = strconv.AppendUint(append(dst, `,"fence":`...), s.Fence, 10)
		}
		dst = append(dst, '}')
	}
	return append(dst, ']')
}

// settles decodes the output of appendSettles. It skips unknown fields, which newer servers may add.
func (d *Decoder) settles() (all []Settlement, err error) {
	err = d.Array("must be an array of objects", func() error {
		var b []byte
		if err := d.Object(&b); err != nil {
			return err
		}
		var s Settlement
		err := DecodeObject(b, func(name string, d *Decoder) error {
			if name == "due" {
				return d.Text(&s.Key)
			}
			if known, err := s.member(name, d); known {
				return err
			}
			return d.Skip()
		})
		all = append(all, s)
		return err
	})
	return all, err
}

func (s *Settlement) member(name string, d *Decoder) (known bool, err error) {
	switch name {
	case "group":
		return true, d.Text(&s.Group)
	case "position":
		return true, d.Uint64(&s.Position)
	case "fence":
		return true, d.Uint64(&s.Fence)
	}
	return false, nil
}

// DecodeSettlement decodes and validates one element of an append's "settles" array.
func DecodeSettlement(b []byte) (s Settlement, err error) {
	err = DecodeObject(b, func(name string, d *Decoder) error {
		if known, err := s.member(name, d); known {
			return err
		}
		return ErrUnknownMember
	})
	if err != nil {
		return s, err
	}
	return s, s.check()
}
