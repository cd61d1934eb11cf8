package expr

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// This file builds the suggestions appended to compile errors and to failure reasons shown to users. Evaluation errors
// must not include them, because their text is stored in rows and can never change.

// ofSpan is the suggestion for converting a duration to a number.
const ofSpan = "the length of a time span is a number with (b - a).getSeconds(), or getHours() / 24 for days"

// suggestForCall suggests a conversion for a function argument of the wrong type, or returns "".
func suggestForCall(name string, arg compiled, want kinds) string {
	x := cmp.Or(arg.path, "x")
	switch {
	case arg.kinds == setOf(Timestamp) && want.has(String):
		return fmt.Sprintf("; write string(%s).%s(…): the text of a time is 2026-01-31T09:30:00Z, in UTC", x, name)
	case arg.kinds == setOf(Number) && want == setOf(String):
		return fmt.Sprintf("; write string(%s).%s(…)", x, name)
	case arg.kinds == setOf(Duration) && want.has(Number):
		return "; " + ofSpan
	}
	return ""
}

// suggestForOperator suggests a conversion for operands of incompatible types, or returns "".
func suggestForOperator(sign string, left, right compiled) string {
	if sign == "+" && left.path == "data" && right.kinds == setOf(Map) {
		return "; write data.with({…}) to set some fields and keep the others"
	}
	isComparison := strings.ContainsAny(sign, "<>")
	switch left.kinds | right.kinds {
	case setOf(Duration, Number):
		if isComparison {
			return "; compare it with duration('72h'), for example"
		}
		return "; " + ofSpan
	case setOf(Timestamp, Number):
		if !isComparison {
			return "; add a time span, such as duration('24h')"
		}
	case setOf(Timestamp, String):
		if sign != "+" {
			return "; write timestamp('…') for the time of a text"
		}
		return "; write string(…) for the text of a time"
	case setOf(String, Number):
		if sign == "+" {
			return "; write string(…) for the text of a number"
		}
		return "; write double(…) for the number in a text"
	}
	return ""
}

// partsOfTimes maps names that users commonly guess for date and time accessors to their CEL equivalents.
var partsOfTimes = map[string]string{
	"year": "getFullYear()", "getYear": "getFullYear()", "month": "getMonth(), from 0 on", "day": "getDate()", "getDay": "getDate(), or getDayOfWeek()",
	"date": "getDate()", "weekday": "getDayOfWeek(), from 0 on for Sunday", "hour": "getHours()", "hours": "getHours()", "minute": "getMinutes()", "minutes": "getMinutes()",
	"second": "getSeconds()", "seconds": "getSeconds()", "days": "getHours() / 24 for the days of a time span", "getDays": "getHours() / 24 for the days of a time span",
}

// otherNames maps function names from other languages to their CEL equivalents.
var otherNames = map[string]string{
	"length": "size()", "len": "size()", "count": "size()", "toLowerCase": "lowerAscii()", "lower": "lowerAscii()", "toUpperCase": "upperAscii()", "upper": "upperAscii()",
	"includes": "contains()", "toString": "string(x)", "str": "string(x)", "substr": "substring(from, to)", "number": "double(x)", "float": "double(x)",
	"date_trunc": "string(event.time).substring(0, 7) for the month", "strftime": "string(event.time).substring(0, 7) for the month", "coalesce": "a.?b.orValue(0)",
}

// suggestForName suggests the CEL equivalent of an unknown function or field name, or returns "".
func suggestForName(name string) string {
	if way := partsOfTimes[name]; way != "" {
		return "; write " + way
	}
	if way := otherNames[name]; way != "" {
		return "; write " + way
	}
	return ""
}

var (
	// foreignOperator matches the syntax error for an operator of another language, such as SQL.
	foreignOperator = regexp.MustCompile(`(?i)token recognition error at: '([=&|])|input '(and|or)'`)
	otherOperators  = map[string]string{"=": "==", "&": "&&", "|": "||", "and": "&&", "or": "||"}
)

// suggestSpelling suggests the CEL equivalent of the operator that caused a syntax error, or returns "".
func suggestSpelling(message string) string {
	if found := foreignOperator.FindStringSubmatch(message); found != nil {
		return "; write " + otherOperators[strings.ToLower(found[1]+found[2])]
	}
	return ""
}

var (
	timeAndText = regexp.MustCompile(`does not take a (?:timestamp and a string|string and a timestamp): .*?([\w.]+) is a string`)
	lacksMember = regexp.MustCompile(`(?:^|: )([\w.]+) has no member "([A-Za-z_]\w*)"`)
)

// Way appends a suggested fix to a stored evaluation error, for display to users. The stored text is not changed.
func Way(reason string) string {
	if found := timeAndText.FindStringSubmatch(reason); found != nil {
		return fmt.Sprintf("%s; write timestamp(%s), because a row keeps times as texts", reason, found[1])
	}
	if found := lacksMember.FindStringSubmatch(reason); found != nil {
		return fmt.Sprintf("%s; if it may be missing, write %s.?%s.orValue(0), for example", reason, found[1], found[2])
	}
	return reason
}
