package projections

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/httpapi/request"
)

// Some requests succeed with another result than in release 0.8, and nothing shows which one their author expects. They get a warning in
// a header, because the clients log that without any change to the program.

// maxHeaderWarnings keeps the header within the limits of proxies.
const maxHeaderWarnings = 3

func warn(x *request.Exchange, warnings []string) {
	if len(warnings) == 0 {
		return
	}
	text := strings.Join(warnings[:min(len(warnings), maxHeaderWarnings)], "; ")
	if len(warnings) > maxHeaderWarnings {
		text += fmt.Sprintf("; and %d more", len(warnings)-maxHeaderWarnings)
	}
	quoted := strconv.QuoteToASCII(text) // headers must be ASCII
	x.Header().Set(request.HeaderWarning, quoted[1:len(quoted)-1])
}

// impliedPinWarnings names the earlier values that a projection receives, although its submitted definition does not ask for them.
func impliedPinWarnings(c *projection.Catalog, name string, submitted []byte) (warnings []string) {
	g := c.Newest(name)
	d, err := projection.ParseDefinition(name, submitted)
	if g == nil || err != nil {
		return nil
	}
	types := c.Coming()
	for _, pin := range g.PinsWithOtherValues(types) {
		if _, isStated := types.PinOf(d.Schemas, pin.Type); !isStated {
			warnings = append(warnings, fmt.Sprintf("projection %s receives schema {%s}, whose values differ from those of the latest, {%s}: "+
				"state in 'schemas' which version its rules are written for", name, pin, types.AsPin(types.Latest(pin.Type))))
		}
	}
	return warnings
}

// keptValueWarnings names the projections that the caller may read, and whose rows do not get the values of a type's latest schema.
func keptValueWarnings(x *request.Exchange, c *projection.Catalog, typ string) (warnings []string) {
	types := c.Coming()
	for _, name := range c.Names() {
		if !rows.MayRead(c, x.Caller, name) {
			continue
		}
		for _, pin := range c.Newest(name).PinsWithOtherValues(types) {
			if slices.Contains(types.Names(typ), pin.Type) {
				warnings = append(warnings, fmt.Sprintf("projection %s keeps the values of schema {%s}: to give it the new ones, define it with 'schemas: {%s}'",
					name, pin, types.AsPin(types.Latest(typ))))
			}
		}
	}
	return warnings
}

// keptDeletedWarnings warns a caller who has passed drop_deleted that the deleted events will still count. tried is the result of the
// definition's dry run, or nil.
func (s *Service) keptDeletedWarnings(ctx context.Context, name string, definition []byte, tried *api.Trial) ([]string, error) {
	drops := tried != nil && tried.DropsDeleted
	if drops || s.Reads.ClusterVersion() < event.ClusterVersionRetainedFields {
		return nil, nil
	}
	counts, err := rows.CountsDeleted(ctx, s.Reads, name, definition)
	if err != nil || !counts {
		return nil, err
	}
	return []string{fmt.Sprintf("deleted events still count in projection %s, because drop_deleted applies only if the new rules need fields that were not retained: "+
		"to drop them, delete the projection and define it again", name)}, nil
}
