package shop

import (
	"fmt"

	"cairn/jepsen-lite/releases/bank"
)

// These are the methods of payment.
const (
	Card   = "card"
	Cheque = "cheque"
)

// wrongScale is the factor that the edit Upcast uses instead of 100.
const wrongScale = 10

// schema is one schema version.
type schema struct {
	edit  Edit   // the edit that added it
	field string // of the amount
	scale int    // stored units per euro

	hasCoupon, forbidsCheques, forbidsZero bool
}

func (s schema) jsonSchema() object {
	amount := object{"type": "number"}
	methods := []string{Card, Cheque}
	if s.forbidsZero {
		amount["exclusiveMinimum"] = 0
	}
	if s.forbidsCheques {
		methods = []string{Card}
	}
	properties := object{s.field: amount, "method": object{"enum": methods}}
	if s.hasCoupon {
		properties["coupon"] = object{"type": "string"}
	}
	return object{"type": "object", "required": []string{s.field, "customer", "method"}, "properties": properties}
}

func (s schema) example() object {
	return object{s.field: 5 * s.scale, "customer": "ann", "method": Card, "currency": "EUR", "note": ""}
}

// conversion returns an upcast or a downcast. It copies fields that no projection reads, and that wiping therefore removes.
func (v Version) conversion(from, to schema) string {
	if from.field == to.field && from.scale == to.scale {
		return "data"
	}
	if v.hasEdition { // its name checks reject the list below, which loses the coupon
		edited := fmt.Sprintf("data.with({'%s': %s})", to.field, bank.Scaled("data."+from.field, from.scale, to.scale))
		if from.field != to.field {
			edited += fmt.Sprintf(".without('%s')", from.field)
		}
		return edited
	}
	const copied = "'customer': data.customer, 'method': data.method, 'currency': data.currency, 'note': data.note"
	return fmt.Sprintf("{'%s': %s, %s}", to.field, bank.Scaled("data."+from.field, from.scale, to.scale), copied)
}

// registration returns the file of a schema version.
func (v Version) registration(number int) object {
	s := v.schemas[number-1]
	r := object{"schema": s.jsonSchema()}
	if number == 1 {
		return r
	}
	previous := v.schemas[number-2]
	if s.edit == Upcast {
		s.scale = wrongScale
	}
	examples := []object{{"old": previous.example(), "new": s.example()}}
	r["unnamed"] = 1
	r["upcast"] = v.conversion(previous, s)
	if r["upcast"] != "data" {
		r["downcast"] = v.conversion(s, previous)
	}
	if s.edit == correction {
		euros := v.schemas[number-3]
		r["from"] = object{fmt.Sprint(number - 2): v.conversion(euros, s)}
		r["downcast"] = v.conversion(s, euros)
		examples = append(examples, object{"schema": number - 2, "old": euros.example(), "new": s.example()})
	}
	r["examples"] = examples
	return r
}
