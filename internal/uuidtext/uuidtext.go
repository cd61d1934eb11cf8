// Package uuidtext converts between a UUID's 16 bytes and its canonical text: 8-4-4-4-12 lower-case hexadecimal digits,
// of any version. It rejects all other spellings, so that an ID stored as bytes round-trips unchanged.
package uuidtext

const (
	// Size is the length of the text.
	Size   = 36
	digits = "0123456789abcdef"
	none   = 0xff // not a digit
)

// offsets is where the two digits of each byte begin in the text.
var offsets = [16]uint8{0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34}

// high and low map a hexadecimal digit to its value as the upper or lower nibble, and other bytes to none.
var high, low = func() (high, low [256]byte) {
	for c := range 256 {
		high[c], low[c] = none, none
	}
	for i, c := range []byte(digits) {
		high[c], low[c] = byte(i)<<4, byte(i)
	}
	return high, low
}()

// Parse returns the bytes of a UUID. It is fast because every node parses each event's id several
// times.
func Parse[T string | []byte](s T) (u [16]byte, ok bool) {
	if len(s) != Size || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return u, false
	}
	var invalidBits byte
	for i, at := range offsets {
		h, l := high[s[at]], low[s[at+1]]
		// For a digit, high has no bits in the lower half, and low none in the upper half.
		invalidBits |= h&0x0f | l&0xf0
		u[i] = h | l
	}
	if invalidBits != 0 {
		return [16]byte{}, false
	}
	return u, true
}

// Append appends the text of the 16 bytes u.
func Append(dst, u []byte) []byte {
	dst = append(dst, "00000000-0000-0000-0000-000000000000"...)
	text := dst[len(dst)-Size:]
	for i, c := range [16]byte(u) {
		text[offsets[i]] = digits[c>>4]
		text[offsets[i]+1] = digits[c&15]
	}
	return dst
}
