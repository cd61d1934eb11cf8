package eventlog

// Leaf returns the Merkle leaf of the event at a position. It does not read the payload.
func (l *Log) Leaf(position uint64) ([32]byte, error) {
	header, _, _, err := l.readHead(position)
	if err != nil {
		return [32]byte{}, err
	}
	return Leaf(header), nil
}

// Leaf returns the hash of an event in the Merkle tree of the log: SHA-256 over
// a zero byte and the record's header.
func Leaf(header []byte) [32]byte {
	var usual [512]byte // stack buffer that fits most headers; usual[0] is the zero prefix of a leaf
	return sum256(append(usual[:1], header...))
}
