package event

import "testing"

func TestDigits(t *testing.T) {
	for number, want := range map[string]string{
		"7": "7", "1.0": "1", "1e3": "1000", "2500E-2": "25", "-3.0": "-3", "-0.0": "0", "9007199254740993.0": "9007199254740993",
		"1.5": "1.5", "1e-1": "1e-1", "1e999999999": "1e999999999", `"1.0"`: `"1.0"`, "true": "true", "1.": "1.",
	} {
		if got := Digits(number); got != want {
			t.Errorf("%s: got %s, want %s", number, got, want)
		}
	}
}
